package leadership

import (
	"context"
	"fmt"
	"testing"
	"time"

	"sluice/runtime/workers/worker"
	"sluice/stages/replicate"
)

// follower is in term 7, and records the term whose leader it replaces.
type follower struct {
	Raft
	replaced uint64
}

func (*follower) Standing() replicate.Standing { return replicate.Standing{Leader: 1, Term: 7} }

func (f *follower) Replace(_ context.Context, term uint64) error {
	f.replaced = term
	return nil
}

func TestFollowerKeepsThePauseOfACurrentResignation(t *testing.T) {
	for term, pause := range map[uint64]time.Duration{6: 0, 7: time.Minute} {
		raft := new(follower)
		c := New(worker.Env{ID: 2}, Config{Raft: raft})
		_, err := c.serveResign(fmt.Appendf(nil, `{"term":%d,"pause":%d}`, term, time.Minute))
		if got := c.latestHandover().Pause; err != nil || got != pause || (raft.replaced == term) != (pause > 0) {
			t.Errorf("term %d: pause %v, replaced the leader of term %d, error %v", term, got, raft.replaced, err)
		}
	}
}
