package runtime

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// restoreCommit repairs the commit index after a torn write has kept entries and lost the hard state behind them.
//
// Raft relies on a log having at most one membership change above its commit index. With two, the member would
// campaign in a configuration whose quorums need not overlap with those of the current one.
func (b *boot) restoreCommit() error {
	e := impliedCommit(b.entries)
	if e.GetIndex() <= b.hard.Commit {
		return nil
	}
	if e.GetTerm() > b.hard.Term {
		b.hard.Term, b.hard.Vote = e.GetTerm(), 0 // a vote in that term would be in the log
	}
	b.hard.Commit = e.GetIndex()
	b.wal.AppendState(b.hard)
	if _, err := b.wal.Flush(true); err != nil {
		return fmt.Errorf("record that entry %d is committed: %w", b.hard.Commit, err)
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
