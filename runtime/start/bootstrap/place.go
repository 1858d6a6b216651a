package bootstrap

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/internal/datadir"
	"sluice/internal/durable"
	"sluice/stages/apply/members"
	"sluice/stages/persist/wal"
)

// Place is a member's identity in the cluster that it founds or joins.
type Place struct {
	MemberID, ClusterID uint64
	Members             []members.Member
	DatabaseBytes       int64 // that a joining member can expect; 0 if unknown

	// A founder's first state.
	Database string // a synced file in Config.StagingDir
	Snapshot *raftpb.Snapshot
}

// StagingDir is where a founder prepares the first state.
func (c *Config) StagingDir() string { return filepath.Join(c.SnapDir, datadir.Founding) }

func (c *Config) ticketPath() string { return filepath.Join(c.SnapDir, datadir.Ticket) }

// Ticket returns a random text that stays on this disk until the member has a log, or until it is renewed.
func (c *Config) Ticket(renew bool) (string, error) {
	if stored, _, _ := datadir.Read(c.SnapDir, datadir.Ticket); len(stored) > 0 && !renew {
		return string(stored), nil
	}
	ticket := rand.Text()
	return ticket, datadir.Write(c.SnapDir, datadir.Ticket, []byte(ticket))
}

// CheckJoinable returns an error unless the cluster of p has a version that this member can join.
func (c *Config) CheckJoinable(ctx context.Context, p Place) error {
	return c.checkJoinable(ctx, identity{local: p.MemberID, cluster: p.ClusterID, members: p.Members})
}

// takePlace starts a member that has no data at the place that c.Seek finds. The member may have a log without entries
// from an earlier start. That log holds its vote, so it is kept for as long as the member keeps its ID.
func (c *Config) takePlace(ctx context.Context, s *Storage) (err error) {
	if err := c.makeLogDir(); err != nil {
		return err
	}
	if s.Place, err = c.Seek(ctx, Place{MemberID: s.MemberID, ClusterID: s.ClusterID}); err != nil {
		return err
	}
	p := s.Place
	if p.MemberID != s.MemberID || p.ClusterID != s.ClusterID {
		if err := c.discardEmptyLog(s); err != nil {
			return err
		}
		if err := c.createLog(s, p.MemberID, p.ClusterID); err != nil {
			return err
		}
	}
	if err := os.Remove(c.ticketPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := durable.SyncDir(c.SnapDir); err != nil {
		return err
	}
	if p.Database == "" {
		s.InitialMembers = p.Members
		return nil
	}
	if err := c.installFirstState(s, p); err != nil {
		return fmt.Errorf("found the cluster: %w", err)
	}
	return nil
}

// discardEmptyLog removes a log without entries, and the files of snapshots that it never committed.
func (c *Config) discardEmptyLog(s *Storage) error {
	if s.WAL == nil {
		return nil
	}
	s.WAL.Abandon()
	s.WAL, s.Existing, s.HardState = nil, false, wal.HardState{}
	for _, dir := range []string{c.SnapDir, c.WAL.Dir} {
		names, err := c.disk().List(dir)
		for _, name := range names {
			if ext := filepath.Ext(name); err == nil && (ext == ".snap" || ext == ".wal") {
				err = c.disk().Remove(filepath.Join(dir, name))
			}
		}
		if err = errors.Join(err, c.disk().SyncDir(dir)); err != nil {
			return fmt.Errorf("discard the empty log of cluster %x: %w", s.ClusterID, err)
		}
	}
	return nil
}

// installFirstState commits the first state like a received snapshot. A crash before that leaves a log without entries.
func (c *Config) installFirstState(s *Storage, p Place) error {
	meta := p.Snapshot.GetMetadata()
	at := wal.Snapshot{Index: meta.GetIndex(), Term: meta.GetTerm(), ConfState: meta.GetConfState()}
	if err := errors.Join(os.Rename(p.Database, s.Snap.DBPath(at.Index)), os.RemoveAll(c.StagingDir())); err != nil {
		return err
	}
	if _, err := s.Snap.Save(p.Snapshot); err != nil { // also syncs the directory
		return err
	}
	s.Index, s.Term, s.HardState = at.Index, at.Term, wal.HardState{Term: at.Term, Commit: at.Index}
	s.WAL.AppendSnapshot(at)
	s.WAL.AppendState(s.HardState)
	if _, err := s.WAL.Flush(true); err != nil {
		return err
	}
	if err := c.recoverDatabase(s, at); err != nil {
		return err
	}
	return durable.SyncDir(c.SnapDir)
}
