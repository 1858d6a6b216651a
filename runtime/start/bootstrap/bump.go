package bootstrap

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"sluice/runtime/workers/snapshots"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
)

// bumpRequest is the context of the last removal of a forced start. Applying a removal ignores its context.
const bumpRequest = "bump the revision"

// BumpPending reports whether ForceNewCluster has requested a bump that BumpRevision has not completed. The request is
// committed together with the removals, so a crash cannot separate them. It lapses once the log or the database
// continues, as under another program: other members may have joined since.
func (s *Storage) BumpPending() bool {
	applied, _ := s.Backend.ConsistentIndex()
	if len(s.Entries) == 0 || s.HardState.Commit < s.LastIndex() || applied > s.LastIndex() {
		return false
	}
	last, change := s.Entries[len(s.Entries)-1], &raftpb.ConfChange{}
	return last.GetType() == raftpb.EntryConfChange && proto.Unmarshal(last.GetData(), change) == nil &&
		change.GetType() == raftpb.ConfChangeRemoveNode && string(change.GetContext()) == bumpRequest
}

// BumpRevision raises the revision to next, which exceeds all that clients can have seen, and compacts it. Watchers
// then get an error instead of other events under revisions that they have already seen.
//
// The database must have applied the whole log, which gave it this revision and the membership t. Its writer must be
// running, with no other user. No entry records the bump, so the log is cut off behind it and new members receive the
// database. A crash between the two steps repeats the bump before anything is served.
func (s *Storage) BumpRevision(ctx context.Context, revision, next int64, t *members.Table) error {
	index, term := s.Backend.Durable()
	if index != s.LastIndex() {
		return fmt.Errorf("bump the revision: the database ends at entry %d, the log at %d", index, s.LastIndex())
	}
	// At a start, Sluice and etcd raise the revision to that of a scheduled compaction, and then carry it out.
	encoded := append(binary.BigEndian.AppendUint64(nil, uint64(next)), '_')
	s.Backend.Writer().Put(backend.Meta, []byte("scheduledCompactRev"), binary.BigEndian.AppendUint64(encoded, 0))
	err := s.Backend.Seal(ctx, backend.Seal{Index: index, Term: term})
	if err == nil {
		err = s.Backend.Flush(ctx)
		for errors.Is(err, backend.ErrStale) { // the mapping must grow
			s.Backend.Acquire().Release()
			err = s.Backend.Flush(ctx)
		}
	}
	if err == nil && index > s.Index {
		err = s.snapshotAt(index, t.ConfState(), snapshots.Data(t))
	}
	if err != nil {
		return fmt.Errorf("bump the revision: %w", err)
	}
	s.cfg.Logger.Info("bumped and compacted the revision, because writes may have been lost",
		zap.Int64("previous-revision", revision), zap.Int64("revision", next))
	return nil
}
