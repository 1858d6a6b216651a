package bootstrap

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/runtime/dbcheck"
)

// indexError says that a received database does not have the index of its snapshot.
type indexError struct{ found uint64 }

func (e indexError) Error() string { return fmt.Sprintf("the database ends at entry %d", e.found) }

// checkDatabase verifies that a received database has the index of its snapshot.
func (c *Config) checkDatabase(path string, index uint64) error {
	at, err := c.Backend.IndexOf(path)
	if err == nil && at != index {
		return indexError{at}
	}
	return err
}

// identifyDatabase returns the snapshot of the database at path, which came with the MsgSnap m.
//
// After a crash, etcd's database can be ahead of its commit index. Until it has committed an entry as leader, it labels
// its snapshots with that older index. It may need this member for that commit, so a refusal could last for ever.
func (c *Config) identifyDatabase(path string, m *raftpb.Message) (*raftpb.Snapshot, error) {
	index := m.GetSnapshot().GetMetadata().GetIndex()
	err := c.checkDatabase(path, index)
	if mismatch, ok := errors.AsType[indexError](err); !ok || mismatch.found < index {
		return m.GetSnapshot(), err
	}
	db, err := dbcheck.Check(context.Background(), path, dbcheck.Options{Trailer: dbcheck.IgnoreTrailer, Log: c.Logger})
	if err != nil {
		return nil, err
	}
	return relabel(m, db)
}

// relabel returns the snapshot of m at the later entry that db has applied. That entry is committed, so the leader's
// log has it. The sender applied it before it was elected, so its term must be earlier than the sender's.
func relabel(m *raftpb.Message, db dbcheck.Facts) (*raftpb.Snapshot, error) {
	label := m.GetSnapshot().GetMetadata()
	if db.Term < label.GetTerm() || db.Term >= m.GetTerm() {
		return nil, fmt.Errorf("%w, of term %d", indexError{db.Index}, db.Term)
	}
	conf := db.Members.ConfState()
	if conf.Equivalent(label.GetConfState()) != nil {
		return nil, fmt.Errorf("%w, with other members", indexError{db.Index})
	}
	return &raftpb.Snapshot{
		Data:     m.GetSnapshot().GetData(),
		Metadata: &raftpb.SnapshotMetadata{Index: &db.Index, Term: &db.Term, ConfState: conf},
	}, nil
}
