package monitor

import (
	"context"
	"errors"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
)

// caughtUpCluster is the leader 1 with the learner 2, which has the whole log.
type caughtUpCluster struct {
	Progress
	backend.Reader
}

func (caughtUpCluster) LeaderTerm() uint64 { return 2 }
func (caughtUpCluster) Committed() uint64  { return 100 }

func (caughtUpCluster) Status() raft.Status {
	return raft.Status{Progress: map[uint64]tracker.Progress{1: {Match: 100}, 2: {Match: 100}}}
}

func (caughtUpCluster) Observe(context.Context) (<-chan struct{}, error) {
	observed := make(chan struct{})
	close(observed)
	return observed, nil
}

func (caughtUpCluster) Get(backend.Bucket, []byte) []byte { return nil }

func (caughtUpCluster) Scan(bucket backend.Bucket, _, _ []byte, visit func(k, v []byte) bool) {
	if bucket == backend.Members {
		visit([]byte("2"), []byte(`{"id":2,"isLearner":true}`))
	}
}

func (c caughtUpCluster) Tables() apply.Tables {
	set, err := members.Load(c, nil, 1, 1)
	if err != nil {
		panic(err)
	}
	return apply.Tables{Members: set.Table()}
}

func TestFencedLearnerIsNotReadyForPromotion(t *testing.T) {
	for fenced, want := range map[bool]error{false: nil, true: members.ErrLearnerNotReady} {
		m := NewLearners(worker.Env{ID: 1}, LearnersConfig{
			Raft: caughtUpCluster{}, Store: caughtUpCluster{}, Fenced: func(uint64) bool { return fenced },
			Connected: func(uint64) bool { return true },
		})
		if err := m.CheckReady(t.Context(), 2); !errors.Is(err, want) {
			t.Errorf("fenced %t: got %v, want %v", fenced, err, want)
		}
	}
}
