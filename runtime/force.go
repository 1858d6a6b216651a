package runtime

import (
	"cmp"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"sluice/stages/apply/members"
	"sluice/stages/wire"
)

// standAlone makes the member of b the only one of its cluster, for when the majority is lost: behind the entries
// that are known to be committed come the removals of all others, and the log is committed to its end. t are the
// members as far as the database has them.
//
// The rest of the log is given up, as in the reference. A leader that nobody followed any more may have written it,
// while the majority committed something else; then a lock, say, would be held that its owner never got. What is left
// is a state that the cluster was in. Only the log of a sole voter is committed to its end, by that voter.
//
// The reference leaves learners where they are, and can do nothing with a survivor that is a learner itself: here
// learners go, and the survivor is promoted.
//
// Rule: contract/disk-and-peer.md section 14.1.
func (c *Config) standAlone(b *boot, t *members.Table) error {
	last := b.last()
	list, err := b.settle(t)
	if err != nil {
		return err
	}
	if b.last() < last {
		c.Logger.Warn("discarding log entries that are not known to be committed; they may include acknowledged writes",
			zap.Uint64("first-index", b.last()+1), zap.Uint64("last-index", last))
	}
	var changes []*raftpb.ConfChange
	switch i := slices.IndexFunc(list, func(m members.Member) bool { return m.ID == b.local }); {
	case i < 0:
		changes = append(changes, members.Add(members.Member{ID: b.local, PeerURLs: sorted(c.AdvertisePeerURLs)}))
	case list[i].IsLearner:
		changes = append(changes, members.Promote(b.local))
	}
	for _, m := range list {
		if m.ID != b.local {
			changes = append(changes, members.Remove(m.ID))
		}
	}
	if len(changes) == 0 {
		return nil
	}
	for _, cc := range changes {
		e := wire.NewEntry(raftpb.EntryConfChange, b.hard.Term, b.last()+1, encodeConfChange(cc))
		b.entries = append(b.entries, e)
		b.wal.AppendEntry(e)
	}
	b.hard.Commit = b.last()
	b.wal.AppendState(b.hard)
	if _, err := b.wal.Flush(true); err != nil {
		return fmt.Errorf("force a new cluster: %w", err)
	}
	c.Logger.Info("forcing restart member", zap.String("cluster-id", hex(b.cluster)),
		zap.String("local-member-id", hex(b.local)), zap.Uint64("commit-index", b.hard.Commit))
	return nil
}

// settle ends the entries of b with the last one that is committed for certain, and returns the members behind it.
func (b *boot) settle(t *members.Table) ([]members.Member, error) {
	ci, _ := b.backend.ConsistentIndex()
	n := min(max(b.hard.Commit, ci, b.index)-b.index, uint64(len(b.entries)))
	list, err := foldMembers(t, b.entries[:n], ci)
	if err != nil {
		return nil, err
	}
	voters := slices.DeleteFunc(slices.Clone(list), func(m members.Member) bool { return m.IsLearner })
	if len(voters) == 1 && voters[0].ID == b.local {
		return foldMembers(t, b.entries, ci)
	}
	b.entries = b.entries[:n:n]
	return list, nil
}

// foldMembers are the members, ascending by id, after the entries behind index from.
func foldMembers(t *members.Table, entries []*raftpb.Entry, from uint64) ([]members.Member, error) {
	list := slices.Clone(t.List())
	for _, e := range entries {
		if e.GetIndex() <= from || e.GetType() != raftpb.EntryConfChange {
			continue
		}
		cc := &raftpb.ConfChange{}
		if err := proto.Unmarshal(e.Data, cc); err != nil {
			return nil, fmt.Errorf("read conf change %d: %w", e.GetIndex(), err)
		}
		i := slices.IndexFunc(list, func(m members.Member) bool { return m.ID == cc.GetNodeId() })
		switch cc.GetType() {
		case raftpb.ConfChangeAddNode, raftpb.ConfChangeAddLearnerNode:
			learner := cc.GetType() == raftpb.ConfChangeAddLearnerNode
			if i < 0 {
				list = append(list, members.Member{ID: cc.GetNodeId(), IsLearner: learner})
			} else if !learner {
				list[i].IsLearner = false
			}
		case raftpb.ConfChangeRemoveNode:
			if i >= 0 {
				list = slices.Delete(list, i, i+1)
			}
		}
	}
	slices.SortFunc(list, func(a, b members.Member) int { return cmp.Compare(a.ID, b.ID) })
	return list, nil
}
