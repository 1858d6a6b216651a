package apply

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/apply/mvcc"
	"sluice/stages/wire"
	"sluice/tests/testkit/slow"
)

const unreadMin = 64 // the default

// unread starts a member whose views nobody reads, and applies as many batches as it takes until they are reclaimed.
func unread(t *testing.T) *member {
	t.Helper()
	m := start(t, t.TempDir(), nil)
	m.out.blind.Store(true)
	for range unreadMin + 2 {
		m.do(put("a", "1"))
	}
	return m
}

// same puts value under each of ten keys, in requests of their own.
func same(value string) (rs []*pb.InternalRaftRequest) {
	for n := range 10 {
		rs = append(rs, put(fmt.Sprintf("same-%d", n), value))
	}
	return rs
}

// values are those of the ten keys in v, in the keys' order.
func values(t *testing.T, v *View) (all []string) {
	for n := range 10 {
		var kv wire.KeyValue
		b, ok := v.KV.Get(fmt.Appendf(nil, "same-%d", n), 0)
		if !ok {
			t.Fatalf("key %d is missing", n)
		}
		if err := kv.Decode(b); err != nil {
			t.Fatal(err)
		}
		all = append(all, string(kv.Value))
	}
	return all
}

// TestReadersOfReclaimedViews: readers who come now and then, while views are reclaimed, see all that was acknowledged
// before they came, some prefix of the log, and nothing that changes under their hands.
func TestReadersOfReclaimedViews(t *testing.T) {
	slow.Test(t)
	m := unread(t)
	m.do(same("0")...)
	const rounds = 40
	for round := 1; round <= rounds; round++ {
		reclaims := 0
		var readers sync.WaitGroup
		for n := range 2 * unreadMin {
			if n == unreadMin+round {
				at := m.index
				readers.Go(func() {
					v := m.stage.View()
					defer v.Release()
					first := values(t, v)
					if v.Index < at {
						t.Errorf("a view of index %d after %d was acknowledged", v.Index, at)
					}
					for i := 1; i < len(first); i++ { // keys are written in order: those behind may be one round behind
						if len(first[i]) > len(first[i-1]) || len(first[i-1]) > len(first[i])+1 {
							t.Errorf("values of no moment: lengths %d and %d", len(first[i-1]), len(first[i]))
						}
					}
					for range 10 {
						if again := values(t, v); fmt.Sprint(again) != fmt.Sprint(first) {
							t.Errorf("a view changed from %v to %v", first, again)
						}
					}
				})
			}
			m.do(same(strings.Repeat("x", n+1))...)
			if m.stage.views.unread >= unreadMin {
				reclaims++
			}
		}
		readers.Wait()
		if reclaims == 0 {
			t.Fatal("no view was reclaimed")
		}
		m.do(same("")...)
	}
	m.stop()
}

// TestLongEntriesHoldNobodyUp: before an entry that may take long, readers get a view of what was before it.
func TestLongEntriesHoldNobodyUp(t *testing.T) {
	for name, r := range map[string]*pb.InternalRaftRequest{
		"range":  {DeleteRange: &pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte("b")}},
		"revoke": {LeaseRevoke: &pb.LeaseRevokeRequest{ID: 1}},
		"txn": {Txn: &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{
			RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte("b")},
		}}}}},
	} {
		t.Run(name, func(t *testing.T) {
			m := unread(t)
			defer m.stop()
			share := m.stage.core.long
			shared := make(chan bool, 2)
			m.stage.core.long = func() {
				before := m.stage.views.reclaimed
				share()
				shared <- before && !m.stage.views.reclaimed
			}
			m.do(put("a", "2"), r, put("a", "3"))
			if len(shared) != 1 || !<-shared {
				t.Error("the view stayed reclaimed")
			}
		})
	}
}

// TestFailsWithReclaimedView: when the stage fails amid a batch, who waits for its view gets one that refuses to be
// read, once the member is told to end.
func TestFailsWithReclaimedView(t *testing.T) {
	m := unread(t)
	m.index++
	broken := wire.NewEntry(raftpb.EntryNormal, 1, m.index, []byte("no request"))
	m.send(Batch{Entries: []*raftpb.Entry{broken}})
	err := <-m.runErr
	if err == nil || !strings.Contains(err.Error(), "does not decode") {
		t.Fatalf("ended with %v", err)
	}
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			v := m.stage.View()
			defer v.Release()
			if v.KV.Revision() < unreadMin {
				t.Errorf("revision %d", v.KV.Revision())
			}
			for what, err := range ended(v.KV) {
				if err != mvcc.ErrEnded {
					t.Errorf("%s: %v, want %v", what, err, mvcc.ErrEnded)
				}
			}
		})
	}
	m.cancel()
	readers.Wait()
	m.worker.Wait()
	m.done.Wait()
	m.stage.Close()
	_ = m.disk.Close()
}

// TestClosesWithReclaimedView: a failed stage can be closed at once, whoever is told of its end first.
func TestClosesWithReclaimedView(t *testing.T) {
	for range 10 {
		m := unread(t)
		m.index++
		m.send(Batch{Entries: []*raftpb.Entry{wire.NewEntry(raftpb.EntryNormal, 1, m.index, []byte("no request"))}})
		<-m.runErr
		m.cancel()
		m.worker.Wait()
		m.done.Wait()
		m.stage.Close()
		_ = m.disk.Close()
	}
}

// sink drops what is read.
type sink struct{}

func (sink) Append([]byte)        {}
func (sink) Reserve(n int) []byte { return make([]byte, n) }

// ended makes every kind of read.
func ended(v *mvcc.View) map[string]error {
	get := &wire.RangeRequest{Key: []byte("a")}
	out := map[string]error{
		"range":   v.Range(get, sink{}),
		"history": v.History(1, 10, func(*wire.Event) bool { return true }),
	}
	_, out["one"] = v.RangeOne(get, 100, sink{})
	_, out["chunk"] = v.RangeChunk(get, 0, &mvcc.Cursor{}, 1, 1, sink{})
	_, out["txn"] = v.Txn(&wire.TxnRequest{})
	_, _, _, out["hash"] = v.HashKV(0)
	return out
}
