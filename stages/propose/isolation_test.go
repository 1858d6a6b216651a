package propose

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
)

// writer starts a put and returns the channel of its error.
func writer(ctx context.Context, s *Stage) <-chan error {
	out := make(chan error, 1)
	go func() {
		_, err := s.Propose(ctx, put("k", "v"), Client)
		out <- err
	}()
	synctest.Wait()
	return out
}

func TestOutcomesAreDeliveredWhileReplicateBlocks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, nil)
		for _, box := range s.Mailboxes() {
			box.SetCapacity(1)
			box.SetBatchMax(1)
		}
		s.Standing(leading)
		ticks(s, 1)
		first, second, read := writer(t.Context(), s), writer(t.Context(), s), reader(t, s)
		unblock := make(chan struct{})
		f.onBatch = func([]*raftpb.Entry) { <-unblock }
		ctx, cancel := context.WithCancel(t.Context())
		stuck, queued, noRoom := writer(t.Context(), s), writer(ctx, s), writer(t.Context(), s)
		laterRead := reader(t, s)

		complete(s)(f.entries[:1])
		s.Refuse(f.entries[1:2], Overloaded)
		s.ReadIndexed(f.rounds[0], 4)
		s.Published(4)
		cancel()
		ended(t, "the applied put", first, nil)
		ended(t, "the refused put", second, ErrTooManyRequests)
		ended(t, "the canceled put", queued, ErrCanceled)
		ended(t, "the confirmed read", read, nil)
		pending(t, "a read that began after the round", laterRead)
		ticks(s, 71)
		ended(t, "the put in the blocked call", stuck, ErrTimeout)
		ended(t, "the put outside the full lane", noRoom, ErrTimeout)
		ended(t, "the later read", laterRead, ErrTimeout)

		close(unblock)
		stop()
		if f.count() != 3 {
			t.Errorf("%d entries proposed, want 3", f.count())
		}
	})
}

// Each read commits an entry first. Its read index must include that entry, however it races with the forwarder.
func TestReadIndexIsRequestedAfterTheReadBegan(t *testing.T) {
	f := &fakeRaft{}
	s, stop := start(t, f, nil)
	f.onRound = func(round uint64) {
		index := f.commit.Load()
		s.ReadIndexed(round, index)
		f.applied_.Store(index)
		s.Published(index)
	}
	s.Standing(leading)
	var readers sync.WaitGroup
	for range 16 {
		readers.Go(func() {
			for range 2000 {
				committed := f.commit.Add(1)
				if err := s.Barrier(t.Context(), nil); err != nil || f.Applied() < committed {
					t.Errorf("read at %d after entry %d was committed: %v", f.Applied(), committed, err)
					return
				}
			}
		})
	}
	readers.Wait()
	stop()
}

func TestResultSentBeforeCancelOrAbandonWins(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for i := range 100 {
			f := &fakeRaft{}
			s, stop := start(t, f, nil)
			s.Standing(leading)
			ctx, cancel := context.WithCancel(t.Context())
			canceled, abandoned, lost := writer(ctx, s), writer(t.Context(), s), writer(t.Context(), s)
			if i%2 == 0 {
				s.Close()
				synctest.Wait()
			}
			complete(s)(f.entries[:2])
			cancel()
			s.Abandon()
			ended(t, "the canceled put", canceled, nil)
			ended(t, "the abandoned put", abandoned, nil)
			ended(t, "the put without a result", lost, ErrStopped)
			stop()
		}
	})
}

func TestAnAwaitedRequestIsCanceledOnlyBeforeItReachesRaft(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, nil)
		defer stop()
		ctx, cancel := context.WithCancel(AwaitOutcome(t.Context()))
		leaderless := writer(ctx, s)
		cancel()
		ended(t, "the put without a leader", leaderless, ErrCanceled)

		s.Standing(leading)
		ticks(s, 1)
		ctx, cancel = context.WithCancel(AwaitOutcome(t.Context()))
		applied, lost := writer(ctx, s), writer(ctx, s)
		cancel()
		synctest.Wait()
		if len(f.entries) != 2 {
			t.Fatalf("raft has %d entries", len(f.entries))
		}
		complete(s)(f.entries[:1])
		ended(t, "the applied put", applied, nil)
		pending(t, "the put without a result", lost)
		ticks(s, 71)
		ended(t, "the put without a result", lost, ErrTimeout)
	})
}

func TestCallersAreReleasedIfRunNeverStarts(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s := New(Config{Replicate: f, Progress: f})
		ctx, cancel := context.WithCancel(t.Context())
		canceled, write, read := writer(ctx, s), writer(t.Context(), s), reader(t, s)
		cancel()
		ended(t, "the canceled put", canceled, ErrCanceled)
		s.Abandon()
		ended(t, "the put", write, ErrStopped)
		ended(t, "the read", read, ErrStopped)
	})
}

func TestPanicInTheForwarderStopsTheStage(t *testing.T) {
	f := &fakeRaft{onBatch: func([]*raftpb.Entry) { panic("broken intake") }}
	s := New(Config{Replicate: f, Progress: f})
	s.Standing(leading)
	run := make(chan error, 1)
	go func() { run <- s.Run(t.Context()) }()
	if _, err := s.Propose(t.Context(), put("k", "v"), Client); !errors.Is(err, ErrStopped) {
		t.Errorf("Propose returned %v", err)
	}
	if err := <-run; !strings.Contains(err.Error(), "broken intake") {
		t.Errorf("Run returned %v", err)
	}
}

func TestOnlyAwaitedResultsAreQueued(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, func(c *Config) { c.CellsFirst = 2 }) // IDs collide
		s.Standing(leading)
		for range 5 {
			writer(t.Context(), s)
		}
		for _, e := range f.entries {
			id := entryID(e)
			foreign := id ^ 1<<60
			if !s.Awaited(id) || s.Awaited(foreign) || s.Awaited(0) {
				t.Errorf("awaited: own %v, foreign %v, zero %v", s.Awaited(id), s.Awaited(foreign), s.Awaited(0))
			}
			s.Complete([]wire.Result{{ID: foreign}, {ID: id}, {}})
			synctest.Wait()
			if s.Awaited(id) {
				t.Errorf("%x is awaited after its result", id)
			}
		}
		if n := s.results.Stats().Enqueued; n != 5 {
			t.Errorf("%d results queued, want 5", n)
		}
		stop()
	})
}
