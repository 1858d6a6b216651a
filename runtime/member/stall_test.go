//go:build integration || long

package member

import (
	"context"
	"errors"
	goruntime "runtime"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
)

// heap is the live heap.
func heap() int64 {
	goruntime.GC()
	goruntime.GC() // a sync.Pool keeps its contents for one collection
	var s goruntime.MemStats
	goruntime.ReadMemStats(&s)
	return int64(s.HeapAlloc)
}

// alive checks what a member promises while its disk does not answer: raft's time goes on, it still leads the
// same term, linearizable and serializable reads are answered at once with what is durable, nothing else is
// visible.
func alive(t *testing.T, m *Member, term uint64) {
	t.Helper()
	if st := m.replicate.Standing(); !st.Leading || st.Term != term {
		t.Errorf("leadership of term %d lost: %+v", term, st)
	}
	if age := m.replicate.TickAge(); age > 2*m.cfg.Heartbeat || !m.replicate.Fresh() {
		t.Errorf("the last tick is %v old", age)
	}
	begun := time.Now()
	if err := m.Barrier(t.Context(), nil); err != nil {
		t.Errorf("a read during the stall: %v", err)
	}
	if took := time.Since(begun); took > m.cfg.Heartbeat {
		t.Errorf("a read took %v", took)
	}
	if get(m, "before") != "v" {
		t.Error("what was acknowledged cannot be read")
	}
}

// renewing keeps lease id alive until the returned function is called.
func renewing(t *testing.T, m *Member, id, ttl int64) (end func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var loop sync.WaitGroup
	loop.Go(func() {
		for {
			if got, err := m.Renew(ctx, id); (err != nil || got != ttl) && ctx.Err() == nil {
				t.Errorf("renewal of a lease that is alive: %d, %v", got, err)
			}
			select {
			case <-time.After(500 * time.Millisecond):
			case <-ctx.Done():
				return
			}
		}
	})
	return func() { cancel(); loop.Wait() }
}

// A disk that does not answer while thousands of puts come: what waits is bounded, heartbeats and reads go on,
// leases neither run out wrongly nor live on; when it answers again everybody is served, each once.
func TestStalledDisk(t *testing.T) {
	const valueBytes, limit = 1000, 4 << 20
	puts := 30_000
	if bubble.Raced {
		puts = 6000 // tenfold slower, and no more to see
	}
	// The runtime never frees a goroutine's descriptor. Without this, whichever case runs first would pay for them.
	var started, ended sync.WaitGroup
	started.Add(puts)
	for range puts {
		ended.Go(func() { started.Done(); started.Wait() })
	}
	ended.Wait()
	inBubble(t, func(t *testing.T, cfg Config, disk *faultyDisk) {
		cfg.UncommittedBytes = limit
		m := run(t, cfg)
		put(t, m, "before", "v")
		grant(t, m, 1, 3) // renewed all along
		grant(t, m, 2, 3) // never renewed: runs out during the stall
		base := m.CommitIndex()
		term, before := m.Term(), heap()
		end := renewing(t, m, 1, 3)
		reached, release := disk.stall(t)
		f := &flood{}
		f.start(t, m, "k", puts, valueBytes)
		<-reached
		time.Sleep(time.Second)
		early := heap()
		// The system lane does not wait behind the flood, which has filled the log up to its limit.
		var alarm wire.Result
		f.clients.Go(func() {
			alarm = other(t, m, &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{
				Action: pb.AlarmRequest_DEACTIVATE, MemberID: 77, Alarm: pb.AlarmType_CORRUPT}})
		})
		for range 16 {
			time.Sleep(250 * time.Millisecond)
			alive(t, m, term)
			if get(m, "k/0") != "" && get(m, "k/1") != "" {
				t.Error("a put can be read that is not durable")
			}
		}
		bounded(t, m)
		// A waiting put holds its value twice, in the request and in the entry. Its goroutine, context and place in
		// the queue take about 2 KB. A third copy would exceed this bound.
		if grown := heap() - before; grown > int64(puts)*(2*valueBytes+2500) {
			t.Errorf("%d bytes more in use", grown)
		}
		if grown := heap() - early; grown > 1<<20 {
			t.Errorf("%d bytes more in use since the stall began", grown)
		}
		// Lease 2 has run out; its revocation waits for the disk, and a renewal waits with it.
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		if ttl, err := m.Renew(ctx, 2); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a lease that has run out was renewed to %d: %v", ttl, err)
		}
		cancel()
		if f.answered.Load()+f.late.Load() != 0 {
			t.Errorf("%d puts answered, %d late, while nothing was durable", f.answered.Load(), f.late.Load())
		}
		release()
		f.clients.Wait()
		if n := f.answered.Load(); n != int64(puts) {
			t.Errorf("%d of %d puts answered, %d late, %d refused", n, puts, f.late.Load(), f.refused.Load())
		}
		// Besides the log's limit, what replicate's intake holds was before the alarm, twice: it is filled again
		// while what was taken from it is not counted yet. And a batch on the way.
		if ahead := alarm.Index - base; ahead > (limit+18<<20)/valueBytes {
			t.Errorf("%d entries came before the system lane's", ahead)
		}
		if n := f.once(t, m, "k", puts); n != int64(puts) {
			t.Errorf("%d keys", n)
		}
		time.Sleep(2 * time.Second)
		end()
		if get(m, "leased/1") != "v" || get(m, "leased/2") != "" {
			t.Errorf("leased keys %q %q, want the first one only", get(m, "leased/1"), get(m, "leased/2"))
		}
		stop(t, m)
	})
}

// A disk that is away for longer than a request waits: everybody is told so in time, what was handed to raft
// takes effect once when the disk is back, what was not never does, and the member goes on.
func TestStallBeyondTheTimeout(t *testing.T) {
	// More than the limit, replicate's intake of 8 MiB and the batches on the way hold together.
	const puts, valueBytes, limit = 5000, 4000, 1 << 20
	inBubble(t, func(t *testing.T, cfg Config, disk *faultyDisk) {
		cfg.UncommittedBytes = limit
		m := run(t, cfg)
		put(t, m, "before", "v")
		term := m.Term()
		reached, release := disk.stall(t)
		f := &flood{}
		begun := time.Now()
		f.start(t, m, "k", puts, valueBytes)
		<-reached
		f.clients.Wait()
		if took := time.Since(begun); took > cfg.requestTimeout()+time.Second {
			t.Errorf("the puts waited %v", took)
		}
		if f.late.Load() != puts {
			t.Errorf("%d of %d puts are late, %d answered", f.late.Load(), puts, f.answered.Load())
		}
		time.Sleep(10 * time.Second)
		alive(t, m, term)
		release()
		put(t, m, "after", "v")
		if n := f.once(t, m, "k", puts); n == 0 || n == puts {
			t.Errorf("%d of %d puts took effect: want those that raft had", n, puts)
		}
		stop(t, m)
	})
}

// A database that cannot be written, here because a reader holds the old mapping of a file that must grow: apply
// goes on in memory up to its limit, then the pipeline fills up to its limits and waits; raft's time goes on,
// serializable reads are answered. When the reader is gone everything is applied, once, and becomes durable.
func TestStalledDatabase(t *testing.T) {
	const puts, valueBytes, buffer = 3000, 10_000, 2 << 20
	inBubble(t, func(t *testing.T, cfg Config, _ *faultyDisk) {
		cfg.MappingBytes, cfg.UncommittedBytes, cfg.BufferBytes = 1<<20, 4<<20, buffer
		m := run(t, cfg)
		put(t, m, "before", "v")
		term := m.Term()
		held := m.View()
		f := &flood{}
		f.start(t, m, "k", puts, valueBytes)
		time.Sleep(3 * time.Second)
		answered := f.answered.Load()
		// Two sealed buffers and one that is being filled; fewer, when a batch is held up in the middle.
		if answered > 4*buffer/valueBytes {
			t.Errorf("%d of %d puts answered, want up to three buffers of them", answered, puts)
		}
		time.Sleep(time.Second)
		if n := f.answered.Load(); n != answered {
			t.Errorf("%d puts answered a second later, %d before: apply does not wait", n, answered)
		}
		if st := m.replicate.Standing(); !st.Leading || st.Term != term || !m.replicate.Fresh() {
			t.Errorf("leadership lost: %+v", st)
		}
		if get(m, "before") != "v" {
			t.Error("what was acknowledged cannot be read")
		}
		bounded(t, m)
		held.Release()
		f.clients.Wait()
		if f.answered.Load() != puts || f.once(t, m, "k", puts) != puts {
			t.Errorf("%d of %d puts answered, %d late", f.answered.Load(), puts, f.late.Load())
		}
		stop(t, m)
		m = run(t, cfg)
		if n := f.once(t, m, "k", puts); n != puts {
			t.Errorf("%d keys after a restart", n)
		}
		stop(t, m)
	})
}
