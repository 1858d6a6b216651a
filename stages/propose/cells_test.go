//go:build integration || long

package propose

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

// Few cells, contexts that end at any moment, deadlines, results that come late, twice and for nobody:
// everybody gets the result of its own id or none, and afterwards every cell is free and without a token.
func TestCellsUnderStress(t *testing.T) {
	for _, cells := range []int{1, 2, 8, 64} {
		f := &fakeRaft{}
		var clock atomic.Int64
		clock.Store(1)
		s, stop := start(t, f, func(c *Config) {
			c.CellsFirst, c.CellsMax, c.ClientMessages = 1, cells, 4
			c.Clock = func() int64 { return clock.Load() }
		})
		s.Standing(leading)
		queue := make(chan uint64, 1<<16)
		f.onBatch = func(entries []*raftpb.Entry) {
			for _, e := range entries {
				queue <- entryID(e)
			}
		}
		var answerers, clients sync.WaitGroup
		for i := range uint64(3) {
			answerers.Go(func() {
				rnd := rand.New(rand.NewPCG(i, 1))
				var late []uint64
				for id := range queue {
					switch rnd.IntN(10) {
					case 0:
						late = append(late, id)
						clock.Add(int64(time.Second))
						s.Tick()
						continue
					case 1:
						s.Refuse([]*raftpb.Entry{{Data: (&wire.Request{ID: id}).Append(nil)}}, Overloaded)
					}
					s.Complete([]wire.Result{{ID: id, Index: id}, {ID: id, Index: 1}})
					if len(late) > 20 {
						s.Complete([]wire.Result{{ID: late[0], Index: late[0]}})
						late = late[1:]
					}
				}
			})
		}
		var ok, failed atomic.Int64
		for i := range uint64(40) {
			clients.Go(func() {
				rnd := rand.New(rand.NewPCG(i, 2))
				for range 100 {
					ctx, cancel := context.WithCancel(t.Context())
					if rnd.IntN(3) == 0 {
						go cancel()
					}
					r := put("k", "v")
					res, err := s.Propose(ctx, r, Lane(i%2))
					switch {
					case err == nil && (res.ID != r.ID || res.Index != r.ID):
						t.Errorf("request %x got %+v", r.ID, res)
					case err == nil:
						ok.Add(1)
					case err == ErrCanceled || err == ErrTimeout || err == ErrTimeoutLeaderFail || errors.Is(err, ErrTooManyRequests):
						failed.Add(1)
					default:
						t.Error(err)
					}
					cancel()
				}
			})
		}
		finished := make(chan struct{})
		go func() { clients.Wait(); close(finished) }()
		every := time.NewTicker(time.Millisecond)
		for done := false; !done; { // the last ones may wait for a result that is kept for ever
			select {
			case <-finished:
				done = true
			case <-every.C:
				clock.Add(int64(100 * time.Millisecond))
				s.Tick()
			}
		}
		every.Stop()
		stop()
		close(queue)
		answerers.Wait()
		if ok.Load() == 0 || failed.Load() == 0 {
			t.Errorf("%d answered, %d failed", ok.Load(), failed.Load())
		}
		r := &s.registry
		if s.Pending() != 0 || s.waitingBytes.Load() != 0 || len(r.cells) != 0 || len(r.byID) != 0 || r.inflight != 0 {
			t.Errorf("%d pending, %d bytes held, registry %+v", s.Pending(), s.waitingBytes.Load(), r)
		}
		if id, n := r.ids.slots[0].Load(), r.ids.overflowed.Load(); id != 0 || n != 0 {
			t.Errorf("ID %x and %d others are still published", id, n)
		}
		for range 64 {
			if cl := s.cellPool.Get().(*cell); cl.id != 0 || cl.err != nil || cl.handed || len(cl.done) != 0 {
				t.Errorf("a free cell is not clean: %+v, %d tokens", cl, len(cl.done))
			}
		}
	}
}
