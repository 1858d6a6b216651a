package leadership

import (
	"context"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"sluice/runtime/workers/worker"
	"sluice/stages/replicate"
	"sluice/tests/testkit/bubble"
)

// oneWayRaft leads, and hears from member 2, which it cannot dial.
type oneWayRaft struct {
	Raft
	leader uint64
}

func (r *oneWayRaft) Standing() replicate.Standing { return replicate.Standing{Leader: r.leader} }
func (r *oneWayRaft) Changed() <-chan struct{}     { return nil }

func (r *oneWayRaft) Status() raft.Status {
	return raft.Status{Progress: map[uint64]tracker.Progress{2: {RecentActive: true}}}
}

func (r *oneWayRaft) TransferIn(_ context.Context, _, to uint64) error {
	r.leader = to
	return nil
}

type noConnections struct{ Network }

func (noConnections) ActiveSince(uint64) time.Time { return time.Time{} }

func TestLeadershipMovesToAVoterThatCannotBeDialled(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		env := worker.Env{ID: 1, Heartbeat: 100 * time.Millisecond, Election: time.Second, RequestTimeout: 7 * time.Second}
		c := New(env, Config{Raft: &oneWayRaft{leader: 1}, Network: noConnections{}, Lifetime: t.Context})
		if err := c.transfer(t.Context(), 1, 2); err != nil {
			t.Error(err)
		}
	})
}
