package quota

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/runtime/shares"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/apply/auth"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/mvcc"
	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing"
)

const requestTimeout = 7 * time.Second

// nothing is a backend and a lease table that stay empty.
type nothing struct{}

func (nothing) Put(backend.Bucket, []byte, []byte)                                {}
func (nothing) Delete(backend.Bucket, []byte)                                     {}
func (nothing) Get(backend.Bucket, []byte) []byte                                 { return nil }
func (nothing) Scan(backend.Bucket, []byte, []byte, func(key, value []byte) bool) {}
func (nothing) Exists(int64) bool                                                 { return false }
func (nothing) Attach(int64, string)                                              {}
func (nothing) Detach(int64, string)                                              {}

// cluster applies each proposal after a latency. It can be canceled in the first half of that time, before it would
// have reached raft.
type cluster struct {
	t       *testing.T
	latency time.Duration
	mu      sync.Mutex
	store   *mvcc.Store
	view    atomic.Pointer[mvcc.View]
}

func newCluster(t *testing.T, latency time.Duration) *cluster {
	cfg := mvcc.Config{ValueCacheBytes: -1, PrevWanted: func() bool { return false }}
	store, err := mvcc.Load(nothing{}, nothing{}, cfg, nothing{})
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{t: t, latency: latency, store: store}
	c.view.Store(store.Publish(nothing{}))
	return c
}

func (c *cluster) propose(ctx context.Context, r *wire.Request, _ propose.Lane) (wire.Result, error) {
	select {
	case <-time.After(c.latency / 2):
	case <-ctx.Done():
		return wire.Result{}, propose.ErrCanceled
	}
	time.Sleep(c.latency / 2)
	c.mu.Lock()
	defer c.mu.Unlock()
	op := wire.RequestOp{Put: r.Put, Delete: r.DeleteRange, Txn: r.Txn}
	if _, err := c.store.Txn(txn(op).Txn); err != nil {
		c.t.Error(err)
	}
	c.view.Store(c.store.Publish(nothing{}))
	return wire.Result{}, nil
}

func (c *cluster) used(prefix string) amount { return prefixSpan(prefix).live(c.view.Load()) }

type member struct {
	*Guard
	t     *testing.T
	rules atomic.Pointer[propose.Shares]
	stale atomic.Pointer[mvcc.View] // if set, what it sees until its next barrier
	logs  *observer.ObservedLogs
}

func (c *cluster) member(rules string) *member {
	core, logs := observer.New(zap.WarnLevel)
	m := &member{t: c.t, logs: logs}
	m.tune(rules)
	m.Guard = NewGuard(worker.Env{Log: zap.New(core), RequestTimeout: requestTimeout}, Config{
		Rules: m.rules.Load, Propose: c.propose,
		Barrier: func(context.Context, *tracing.Trip) error { m.stale.Store(nil); return nil },
		Read: func(read func(*apply.View)) {
			v := &apply.View{KV: c.view.Load(), Tables: apply.Tables{Auth: &auth.Table{}}}
			if stale := m.stale.Load(); stale != nil {
				v.KV = stale
			}
			read(v)
		},
	})
	return m
}

func (m *member) tune(rules string) {
	list, err := shares.Parse(rules)
	if err != nil {
		m.t.Fatal(err)
	}
	m.rules.Store(propose.NewShares(list, nil))
}

func (m *member) write(ctx context.Context, op wire.RequestOp) error {
	_, err := m.Propose(ctx, &wire.Request{Put: op.Put, DeleteRange: op.Delete, Txn: op.Txn}, propose.Client)
	return err
}

// admits reports whether the write passes. Any error must be a quota's.
func (m *member) admits(op wire.RequestOp) bool {
	err := m.write(m.t.Context(), op)
	if err != nil && !errors.Is(err, propose.ErrPrefixQuota) {
		m.t.Error(err)
	}
	return err == nil
}

func put(key string, valueBytes int) wire.RequestOp {
	return wire.RequestOp{Put: &wire.PutRequest{Key: []byte(key), Value: make([]byte, valueBytes)}}
}

func del(key, end string) wire.RequestOp {
	return wire.RequestOp{Delete: &wire.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte(end)}}
}

func txn(ops ...wire.RequestOp) wire.RequestOp {
	return wire.RequestOp{Txn: &wire.TxnRequest{Success: ops}}
}

func either(success, failure wire.RequestOp) wire.RequestOp {
	return wire.RequestOp{Txn: &wire.TxnRequest{
		Compare: []wire.Compare{{Key: []byte("absent")}},
		Success: []wire.RequestOp{success}, Failure: []wire.RequestOp{failure},
	}}
}

func TestOnlyWritesThatGrowAPrefixBeyondItsQuotaAreRefused(t *testing.T) {
	const full, roomForOne, over = "prefix=a/:keys-max=2", "prefix=a/:keys-max=3", "prefix=a/:keys-max=1,bytes-max=10"
	rename := txn(del("a/1", ""), put("a/3", 100))
	for name, c := range map[string]struct {
		rules    string
		op       wire.RequestOp
		admitted bool
	}{
		"new key":                  {full, put("a/3", 1), false},
		"last key that fits":       {roomForOne, put("a/3", 1), true},
		"other prefix":             {over, put("a0", 1000), true},
		"same size":                {over, put("a/1", 100), true},
		"smaller":                  {over, put("a/1", 99), true},
		"larger":                   {over, put("a/1", 101), false},
		"larger within bytes-max":  {"prefix=a/:keys-max=1,bytes-max=1000", put("a/1", 800), true},
		"larger beyond bytes-max":  {"prefix=a/:bytes-max=1000", put("a/1", 900), false},
		"delete":                   {over, del("a/1", ""), true},
		"delete in a transaction":  {over, txn(del("a/1", ""), put("b", 1)), true},
		"second key":               {full, txn(put("b", 1), put("a/3", 1)), false},
		"nested key":               {full, txn(put("b", 1), txn(either(put("c", 1), put("a/3", 1)))), false},
		"keys add up":              {roomForOne, txn(put("a/3", 1), txn(put("a/4", 1))), false},
		"branches do not add up":   {roomForOne, either(put("a/3", 1), put("a/4", 1)), true},
		"rename":                   {over, rename, true},
		"rename in either branch":  {full, either(rename, rename), true},
		"replace all":              {full, txn(del("0", ""), del("a", "a/9"), put("a/a", 1), put("a/b", 1)), true},
		"one delete frees one key": {full, txn(del("a/1", ""), del("a/0", "a/2"), put("a/3", 1), put("a/4", 1)), false},
		"deleted and put again":    {full, txn(del("a/2", "\x00"), put("a/2", 1), put("a/3", 1)), false},
		"shrunk and then deleted":  {over, txn(put("a/2", 0), del("a/2", "\x00"), put("a/0", 150)), false},
		"delete elsewhere":         {full, txn(del("b/1", ""), put("a/3", 1)), false},
		"delete in another branch": {full, either(del("a/1", ""), put("a/3", 1)), false},
		"outer quota":              {roomForOne + ";prefix=:keys-max=3", put("a/3", 1), false},
		"behind another rule":      {"prefix=a:weight=5;" + full, put("a/3", 1), false},
		"last possible prefix":     {`prefix="\xff":keys-max=1`, txn(put("\xff", 1), put("\xff\xff", 1)), false},
		"warning":                  {over + ",quota=warn", put("a/3", 1), true},
	} {
		m := newCluster(t, 0).member("")
		m.admits(txn(put("a/1", 100), put("a/2", 100), put("b/1", 1)))
		m.tune(c.rules)
		if m.admits(c.op) != c.admitted {
			t.Errorf("%s: want admitted to be %v", name, c.admitted)
		}
	}
}

func TestRefusalNamesTheRule(t *testing.T) {
	m := newCluster(t, 0).member(`prefix="a\x1b/":bytes-max=1KiB`)
	refused, ok := errors.AsType[*propose.Refused](m.write(t.Context(), put("a\x1b/k", 2000)))
	if !ok || refused.Gate != propose.GateShareBytesMax || refused.Limit != 1024 || refused.Retry != 0 ||
		refused.Error() != `etcdserver: prefix quota exceeded: prefix="a\x1b/":bytes-max=1KiB` {
		t.Errorf("got %#v: %v", refused, refused)
	}
}

func TestHistoryDoesNotCount(t *testing.T) {
	m := newCluster(t, 0).member("prefix=a/:bytes-max=115")
	for i := range 200 { // the record's revisions grow by a byte on the way
		if !m.admits(put("a/k", 100)) {
			t.Fatalf("write %d was refused", i)
		}
	}
}

// flood has each member try to write n new keys at once.
func flood(n int, members ...*member) {
	var clients sync.WaitGroup
	for i, m := range members {
		for k := range n {
			clients.Go(func() { m.admits(put(fmt.Sprintf("a/%d/%03d", i, k), 100)) })
		}
	}
	clients.Wait()
}

func TestEachMemberAdmitsAtMostTheRoomThatItSees(t *testing.T) {
	for size := 1; size <= 3; size++ {
		bubble.Test(t, func(t *testing.T) {
			c := newCluster(t, time.Millisecond)
			var members []*member
			for range size {
				members = append(members, c.member("prefix=a/:keys-max=10"))
			}
			c.member("").admits(txn(put("a/x", 1), put("a/y", 1)))
			flood(100, members...)
			if got, want := c.used("a/").keys, int64(2+8*size); got != want {
				t.Errorf("%d members: %d keys, want %d", size, got, want)
			}
		})
	}
}

func TestConcurrentWritesThroughOneMemberStayWithinBytesMax(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, time.Millisecond)
		flood(100, c.member("prefix=a/:bytes-max=5000"))
		if got := c.used("a/").bytes; got > 5000 || got < 5000-120 {
			t.Errorf("%d bytes", got)
		}
	})
}

func TestAWriteWaitsInsteadOfBeingRefusedForInFlightWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newCluster(t, time.Millisecond).member("prefix=a/:keys-max=1")
		var clients sync.WaitGroup
		for range 10 {
			clients.Go(func() {
				if !m.admits(put("a/k", 1)) {
					t.Error("a write of the only key was refused")
				}
			})
		}
		clients.Wait()
	})
}

func TestConcurrentRenamesCannotShareOneDelete(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, time.Millisecond)
		m := c.member("prefix=a/:keys-max=1")
		m.admits(put("a/k", 1))
		var clients sync.WaitGroup
		for i := range 10 {
			clients.Go(func() { m.admits(txn(del("a/k", ""), put(fmt.Sprint("a/", i), 1))) })
		}
		clients.Wait()
		if got := c.used("a/").keys; got != 1 {
			t.Errorf("%d keys", got)
		}
	})
}

func TestACanceledWriteReleasesItsRoom(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newCluster(t, time.Second).member("prefix=a/:keys-max=1")
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := m.write(ctx, put("a/1", 1)); !errors.Is(err, propose.ErrCanceled) {
			t.Errorf("the canceled write returned %v", err)
		}
		if began := time.Now(); !m.admits(put("a/2", 1)) || time.Since(began) != time.Second {
			t.Errorf("the next write took %v", time.Since(began))
		}
	})
}

func TestAWriteThatTimesOutKeepsItsRoomForOneRequestTimeout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 0)
		m, began := c.member("prefix=a/:keys-max=1"), time.Now()
		m.cfg.Propose = func(context.Context, *wire.Request, propose.Lane) (r wire.Result, _ error) {
			return r, propose.ErrTimeout
		}
		_ = m.write(t.Context(), put("a/1", 1))
		m.cfg.Propose = c.propose
		m.tune("prefix=b/:keys-max=1;prefix=a/:keys-max=1") // a change of the rules forgets nothing
		wait.Advance(time.Second)
		if !m.admits(put("a/2", 1)) || time.Since(began) != requestTimeout {
			t.Errorf("the room came back after %v", time.Since(began))
		}
	})
}

func TestWritesToOtherPrefixesDoNotWakeAWaitingWrite(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newCluster(t, time.Millisecond).member("prefix=a/:keys-max=1;prefix=b/:keys-max=1000")
		var reads atomic.Int64
		read := m.cfg.Read
		m.cfg.Read = func(f func(*apply.View)) { reads.Add(1); read(f) }
		m.cfg.Propose = func(_ context.Context, r *wire.Request, _ propose.Lane) (wire.Result, error) {
			if string(r.Put.Key) == "a/lost" {
				return wire.Result{}, propose.ErrTimeout
			}
			return wire.Result{}, nil
		}
		_ = m.write(t.Context(), put("a/lost", 1))
		wait.Advance(time.Second)
		var waiting sync.WaitGroup
		waiting.Go(func() { m.admits(put("a/k", 1)) })
		synctest.Wait()
		reads.Store(0)
		for i := range 100 {
			m.admits(put(fmt.Sprint("b/", i), 1))
			synctest.Wait()
		}
		if n := reads.Load(); n != 100 {
			t.Errorf("100 writes have read the store %d times", n)
		}
		waiting.Wait()
	})
}

func TestALargeTransactionIsComparedWithABoundedNumberOfRanges(t *testing.T) {
	c := newCluster(t, 0)
	var puts, shrinks, deletes []wire.RequestOp
	for i := range 3000 {
		key := fmt.Sprint("a/", i)
		puts, shrinks, deletes = append(puts, put(key, 2)), append(shrinks, put(key, 1)), append(deletes, del(key, ""))
	}
	c.member("").admits(txn(puts...))
	for name, op := range map[string]wire.RequestOp{
		"deletes": txn(deletes...), "shrinks": txn(shrinks...), "both branches": either(txn(deletes...), txn(shrinks...)),
	} {
		g, credited := growthOf(c.view.Load(), prefixSpan("a/"), op, nil)
		if len(credited) > 1100 || g.gross != (amount{}) || g.net.bytes >= 0 {
			t.Errorf("%s: %d ranges, growth %+v", name, len(credited), g)
		}
	}
}

func TestALaggingMemberCatchesUpBeforeItRefuses(t *testing.T) {
	c := newCluster(t, 0)
	m := c.member("prefix=a/:keys-max=1")
	m.admits(put("a/1", 1))
	m.stale.Store(c.view.Load())
	c.member("").admits(del("a/1", ""))
	if !m.admits(put("a/2", 1)) {
		t.Error("the room that another member has freed was not seen")
	}
}

func TestWarningsAreLoggedOnceAMinute(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newCluster(t, time.Second).member("prefix=a/:keys-max=2,quota=warn")
		for i := range 100 {
			m.admits(put(fmt.Sprint("a/", i), 1))
		}
		synctest.Wait()
		if logged, counted := m.logs.Len(), m.Guard.rules()[0].account.exceeded; logged != 2 || counted != 98 {
			t.Errorf("%d log lines for %d warnings", logged, counted)
		}
	})
}

func TestWritesOutsideQuotasAllocateNothing(t *testing.T) {
	for _, rules := range []string{"", "prefix=a/:weight=5", "prefix=b/:keys-max=1"} {
		m := newCluster(t, 0).member(rules)
		m.cfg.Propose = func(context.Context, *wire.Request, propose.Lane) (r wire.Result, _ error) { return r, nil }
		m.cfg.Read = nil // nor do they read the store
		r := &wire.Request{Txn: txn(put("a/k", 1)).Txn}
		if n := testing.AllocsPerRun(100, func() { _, _ = m.Propose(t.Context(), r, propose.Client) }); n != 0 {
			t.Errorf("%q: %v allocations", rules, n)
		}
	}
}
