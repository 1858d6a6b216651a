package propose

import (
	"context"
	"testing"
	"testing/synctest"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/tests/testkit/bubble"
)

func TestWriteThatReachedNoLeaderWaitsForTheNextOne(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, nil)
		defer stop()
		s.Standing(leading)
		write := writer(t.Context(), s)
		s.Standing(Standing{Term: 2, CommittedTerm: 2})
		synctest.Wait()
		s.Refuse(f.entries, NoLeader)
		ticks(s, 30)
		pending(t, "the write without a leader", write)
		s.Standing(Standing{Leader: 8, Term: 3, CommittedTerm: 3})
		synctest.Wait()
		if len(f.entries) != 2 {
			t.Fatalf("the write was proposed %d times, want 2", len(f.entries))
		}
		complete(s)(f.entries[1:])
		ended(t, "the write", write, nil)
	})
}

func TestWriteThatNeverReachesTheLeaderIsRetriedOncePerTickAndTimesOut(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, nil)
		defer stop()
		f.onBatch = func(entries []*raftpb.Entry) { s.Refuse(entries, NoLeader) }
		s.Standing(leading)
		synctest.Wait()
		write := writer(t.Context(), s)
		ticks(s, 10)
		if len(f.entries) != 11 {
			t.Errorf("the write was proposed %d times in 10 ticks, want 11", len(f.entries))
		}
		ticks(s, 61)
		ended(t, "the write", write, ErrTimeout)
	})
}

func TestRejectedWriteIsNotRetriedForACallerThatHasLeft(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, nil)
		defer stop()
		s.Standing(leading)
		ctx, cancel := context.WithCancel(t.Context())
		plain, awaited := writer(ctx, s), writer(AwaitOutcome(ctx), s)
		cancel()
		ended(t, "the plain write", plain, ErrCanceled)
		pending(t, "the write whose outcome is awaited", awaited)
		s.Refuse(f.entries, NoLeader)
		ended(t, "the write whose outcome is awaited", awaited, ErrCanceled)
		ticks(s, 2)
		if len(f.entries) != 2 {
			t.Errorf("%d entries were proposed, want 2", len(f.entries))
		}
	})
}
