package bootstrap

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"sluice/internal/datadir"
	"sluice/internal/durable/smallfile"
	"sluice/runtime/workers/snapshots"
	"sluice/stages/apply/members"
	"sluice/stages/persist/wal"
)

const (
	// applyRules identifies the effect that entries have in this release. Change it whenever some committed entry
	// gets a different effect.
	applyRules = "sluice apply rules 2\n"

	// rulesMarker is the file in the member directory that holds applyRules. The name is deliberate: etcd and the
	// first Sluice release create and delete it at every start to test for write access. The marker therefore
	// disappears on a rollback, and the next upgrade is detected like the first.
	rulesMarker = datadir.ApplyRules
)

// Reconcile makes the log consistent with the database, whose membership is table.
func (s *Storage) Reconcile(table *members.Table) error {
	if err := s.catchUpLog(table.ConfState()); err != nil {
		return err
	}
	if err := s.restoreCommit(); err != nil {
		return err
	}
	return s.snapshotAfterUpgrade(table)
}

// setCommit sets the commit index in memory and raises the current term to at least term. The term can be behind
// after a crash between an entry and its hard state. The vote is then cleared: a vote in that term would be in the log.
func (s *Storage) setCommit(index, term uint64) {
	if term > s.HardState.Term {
		s.HardState.Term, s.HardState.Vote = term, 0
	}
	s.HardState.Commit = index
}

// catchUpLog makes the log begin at the database's consistent index if it lacks that entry or has an uncommitted entry
// of another term in its place. checkHistory allows this only after etcd, which applies entries while it writes them,
// or after a run without fsync. The database is then treated like a received snapshot. Otherwise new entries would
// reuse its indexes, and apply would skip them.
func (s *Storage) catchUpLog(conf *raftpb.ConfState) error {
	ci, term := s.Backend.ConsistentIndex()
	if ci <= s.Index || ci <= s.LastIndex() && (term == 0 || term == s.Entries[ci-s.Index-1].GetTerm()) {
		return nil
	}
	s.cfg.Logger.Warn("the database is ahead of the log; the log goes on behind it",
		zap.Uint64("consistent-index", ci), zap.Uint64("last-log-index", s.LastIndex()))
	if term == 0 {
		return fmt.Errorf("database has applied entry %d, the log ends at %d, and no term is stored", ci, s.LastIndex())
	}
	s.setCommit(ci, term)
	s.WAL.AppendSnapshot(wal.Snapshot{Index: ci, Term: term, ConfState: conf})
	s.WAL.AppendState(s.HardState)
	if _, err := s.WAL.Flush(true); err != nil {
		return fmt.Errorf("record that the log begins at %d: %w", ci, err)
	}
	s.Index, s.Term, s.Entries = ci, term, nil
	return nil
}

// restoreCommit repairs the commit index after a torn write has kept entries and lost the hard state behind them.
//
// Raft relies on a log having at most one membership change above its commit index. With two, the member would
// campaign in a configuration whose quorums need not overlap with those of the current one.
func (s *Storage) restoreCommit() error {
	e := impliedCommit(s.Entries)
	if e.GetIndex() <= s.HardState.Commit {
		return nil
	}
	s.setCommit(e.GetIndex(), e.GetTerm())
	s.WAL.AppendState(s.HardState)
	if _, err := s.WAL.Flush(true); err != nil {
		return fmt.Errorf("record that entry %d is committed: %w", s.HardState.Commit, err)
	}
	return nil
}

// impliedCommit returns the newest membership change that must be committed, or nil. A leader proposes a change only
// after it has applied the previous one. Changes without a request ID prove nothing: bootstrap and --force-new-cluster
// write several at once.
func impliedCommit(entries []*raftpb.Entry) *raftpb.Entry {
	proposed := false
	for _, e := range slices.Backward(entries) {
		if e.GetType() != raftpb.EntryConfChange {
			continue
		}
		if proposed {
			return e
		}
		var change raftpb.ConfChange
		proposed = proto.Unmarshal(e.GetData(), &change) == nil && change.GetId() != 0
	}
	return nil
}

// snapshotAfterUpgrade retires the entries that another release, or etcd, has applied to this data directory.
//
// This member skips entries up to the consistent index anyway. As leader, however, it would send them to a new or
// lagging member, which would apply them under the current rules and could reach a different state. The raft log
// starts at the newest snapshot, for rereading WAL segments too, so after a snapshot at the consistent index such a
// member receives the database instead.
//
// Entries above the consistent index have left no trace in the database and must be applied under the current rules.
// After a clean stop, none of them has been applied here before.
func (s *Storage) snapshotAfterUpgrade(table *members.Table) error {
	marker := filepath.Join(s.cfg.MemberDir, rulesMarker)
	if text, err := smallfile.Data.Read(marker); err == nil && string(text) == applyRules {
		return nil
	}
	applied, _ := s.Backend.ConsistentIndex()
	if applied > s.Index {
		if err := s.snapshotAt(applied, table.ConfState(), snapshots.Data(table)); err != nil {
			return fmt.Errorf("save a snapshot at entry %d after an upgrade: %w", applied, err)
		}
		s.cfg.Logger.Info("saved a snapshot at the first start of this release", zap.Uint64("snapshot-index", applied))
	}
	if s.Existing && s.LastIndex() > applied {
		s.cfg.Logger.Warn("etcd or Sluice 0.1.0 left log entries that are not in the database; "+
			"compare HashKV across members after the upgrade",
			zap.Uint64("consistent-index", applied), zap.Uint64("last-log-index", s.LastIndex()))
	}
	// Losing the marker only costs another snapshot, so it needs no fsync and a full disk does not fail the start.
	if err := os.WriteFile(marker, []byte(applyRules), 0o600); err != nil {
		s.cfg.Logger.Warn("cannot record the upgrade; the next start saves another snapshot", zap.Error(err))
	}
	return nil
}

// snapshotAt durably moves the start of the log to index, an entry of the log that the database has applied. It keeps
// the entries after index.
func (s *Storage) snapshotAt(index uint64, conf *raftpb.ConfState, image []byte) error {
	covered := index - s.Index
	term := s.Entries[covered-1].GetTerm()
	if _, err := s.Snap.Save(&raftpb.Snapshot{
		Data: image, Metadata: &raftpb.SnapshotMetadata{Index: &index, Term: &term, ConfState: conf},
	}); err != nil {
		return err
	}
	s.setCommit(max(s.HardState.Commit, index), term) // a snapshot record above the commit index is ignored
	s.WAL.AppendState(s.HardState)
	s.WAL.AppendSnapshot(wal.Snapshot{Index: index, Term: term, ConfState: conf})
	if _, err := s.WAL.Flush(true); err != nil {
		return err
	}
	s.Index, s.Term, s.Entries = index, term, slices.Clone(s.Entries[covered:])
	return nil
}
