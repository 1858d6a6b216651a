package apply

import (
	"context"
	"math"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

// ReplayEvents applies committed entries in place of Run and its workers, and emits nothing. It stops once the store
// has reached revisionMax. Compactions are carried out at once, so the database grows no further than a member's would.
// It returns the index of the last applied entry.
//
// The resulting membership can differ from the cluster's, because the log does not say which learners --max-learners
// has refused. The attributes of an unknown member are therefore skipped. A restore replaces the membership anyway.
//
// visit, unless it is nil, gets the events of each entry, with the user who made the request.
func (s *Stage) ReplayEvents(
	ctx context.Context, entries []*raftpb.Entry, revisionMax int64, visit func(user string, events []wire.Event),
) (index uint64, err error) {
	s.core.replaying = true
	for _, e := range entries {
		if s.store.Revision() >= revisionMax {
			break
		}
		s.out.reset()
		_, _ = s.core.step(e, &s.req, &s.out) // an error is the request's result
		if events := s.store.TakeEvents(); visit != nil && len(events) > 0 {
			visit(s.req.Username, events)
		}
		if s.out.compacted {
			err = s.compactNow(ctx)
		} else if s.cfg.Backend.SealWanted() {
			err = s.refresh(ctx)
		}
		if err != nil {
			return 0, err
		}
	}
	s.publish()
	return s.core.index, nil
}

// EndReplay completes any compaction and makes the replayed state durable.
func (s *Stage) EndReplay(ctx context.Context) error {
	if err := s.compactNow(ctx); err != nil {
		return err
	}
	return s.flushAll(ctx)
}

func (s *Stage) compactNow(ctx context.Context) error {
	s.publish()
	for c := s.store.NextCompaction(); c != nil; c = s.store.NextCompaction() {
		for step := (compacted{compaction: compaction{c: c, generation: s.generation}}); !step.done; {
			s.scanStep(&step, s.cfg.CompactionRecordsMax)
			s.store.CompactionDeletes(step.deletes)
			if step.done {
				s.store.FinishCompaction(c)
			}
			if err := s.refresh(ctx); err != nil {
				return err
			}
		}
		s.store.SweepIndex(math.MaxInt)
	}
	return nil
}
