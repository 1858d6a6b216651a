package runtime

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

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
	rulesMarker = ".touch"
)

// snapshotAfterUpgrade retires the entries that another release, or etcd, has applied to this data directory.
//
// This member skips entries up to the consistent index anyway. As leader, however, it would send them to a new or
// lagging member, which would apply them under the current rules and could reach a different state. The raft log
// starts at the newest snapshot, for rereading WAL segments too, so after a snapshot at the consistent index such a
// member receives the database instead.
//
// Entries above the consistent index have left no trace in the database and must be applied under the current rules.
// After a clean stop, none of them has been applied here before.
func (m *Member) snapshotAfterUpgrade(table *members.Table) error {
	marker := filepath.Join(m.cfg.memberDir(), rulesMarker)
	if text, err := os.ReadFile(marker); err == nil && string(text) == applyRules {
		return nil
	}
	b := m.boot
	applied, _ := b.backend.ConsistentIndex()
	if applied > b.index {
		if err := b.snapshotAt(applied, table.ConfState(), m.image(table)); err != nil {
			return fmt.Errorf("save a snapshot at entry %d after an upgrade: %w", applied, err)
		}
		m.log.Info("saved a snapshot at the first start of this release", zap.Uint64("snapshot-index", applied))
	}
	if b.existing && b.last() > applied {
		m.log.Warn("the previous release left log entries that are not in the database; "+
			"compare HashKV across members after the upgrade",
			zap.Uint64("consistent-index", applied), zap.Uint64("last-log-index", b.last()))
	}
	// Losing the marker only costs another snapshot, so it needs no fsync and a full disk does not fail the start.
	if err := os.WriteFile(marker, []byte(applyRules), 0o600); err != nil {
		m.log.Warn("cannot record the upgrade; the next start saves another snapshot", zap.Error(err))
	}
	return nil
}

// snapshotAt durably moves the start of the log to index, an entry of the log that the database has applied. It keeps
// the entries after index.
func (b *boot) snapshotAt(index uint64, conf *raftpb.ConfState, image []byte) error {
	covered := index - b.index
	term := b.entries[covered-1].GetTerm()
	if _, err := b.snap.Save(&raftpb.Snapshot{
		Data: image, Metadata: &raftpb.SnapshotMetadata{Index: &index, Term: &term, ConfState: conf},
	}); err != nil {
		return err
	}
	if term > b.hard.Term { // a crash cut the log between the entry and its hard state
		b.hard.Term, b.hard.Vote = term, 0
	}
	b.hard.Commit = max(b.hard.Commit, index) // a snapshot record above the commit index is ignored
	b.wal.AppendState(b.hard)
	b.wal.AppendSnapshot(wal.Snapshot{Index: index, Term: term, ConfState: conf})
	if _, err := b.wal.Flush(true); err != nil {
		return err
	}
	b.index, b.term, b.entries = index, term, slices.Clone(b.entries[covered:])
	return nil
}
