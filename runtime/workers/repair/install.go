package repair

import (
	"fmt"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/runtime/start/bootstrap"
	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/snapshots"
	"sluice/stages/persist/wal"
)

// install commits a verified copy like a received snapshot, then puts it in place.
func (c Config) install(log *bootstrap.Log, marker fence.Marker, got copied) error {
	marker.Repair = progressAt(got.Index)
	if err := fence.Write(c.Storage.SnapDir, marker); err != nil {
		return err
	}
	conf := got.Members.ConfState()
	if _, err := log.Snap.Save(&raftpb.Snapshot{
		Data:     snapshots.Data(got.Members),
		Metadata: &raftpb.SnapshotMetadata{Index: &got.Index, Term: &got.Term, ConfState: conf},
	}); err != nil {
		return err
	}
	log.WAL.AppendSnapshot(wal.Snapshot{Index: got.Index, Term: got.Term, ConfState: conf})
	log.WAL.AppendState(installedState(log.WAL.State(), got.Index, got.donorTerm))
	if _, err := log.WAL.Flush(true); err != nil {
		return fmt.Errorf("commit the repair at entry %d: %w", got.Index, err)
	}
	return c.finish(log, marker, got.Index)
}

// finishIfCommitted finishes an interrupted repair whose copy ends at index, if it has passed its commit point.
func (c Config) finishIfCommitted(marker fence.Marker, index uint64) (committed bool, err error) {
	log, err := c.Storage.OpenLog()
	if err != nil {
		return false, fmt.Errorf("resume the repair of the database: %w", err)
	}
	defer log.WAL.Abandon()
	if log.SnapshotIndex < index {
		return false, nil
	}
	return true, c.finish(log, marker, index)
}

// finish does the steps after the commit point. Each can be repeated after a crash.
func (c Config) finish(log *bootstrap.Log, marker fence.Marker, index uint64) error {
	old := OldDatabase(c.Storage.SnapDir)
	// If etcd has run on the directory since the commit point, it has installed the copy and may have moved on.
	if received := log.Snap.DBPath(index); exists(received) && log.SnapshotIndex <= index {
		if exists(c.database()) && !exists(old) {
			if err := c.rename(c.database(), old); err != nil {
				return fmt.Errorf("move the old database aside: %w", err)
			}
		}
		if err := c.rename(received, c.database()); err != nil {
			return fmt.Errorf("install the repaired database: %w", err)
		}
	}
	if err := fence.Write(c.Storage.SnapDir, fence.Marker{
		Reason: fence.Repaired, Detail: fmt.Sprint("database replaced at entry ", index), Time: time.Now().UTC(),
		ClusterID: log.ClusterID, MemberID: log.MemberID, Peers: marker.Peers,
	}); err != nil {
		return err
	}
	kept := zap.Skip()
	if exists(old) {
		kept = zap.String("old-database", old)
	}
	c.Storage.Logger.Warn("repaired the database", zap.Stringer("reason", marker), zap.Uint64("index", index), kept)
	return nil
}

// rename durably renames a file in the snapshot directory.
func (c Config) rename(from, to string) error {
	if err := c.disk().Rename(from, to); err != nil {
		return err
	}
	return c.disk().SyncDir(c.Storage.SnapDir)
}
