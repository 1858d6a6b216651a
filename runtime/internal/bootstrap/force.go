package bootstrap

import (
	"cmp"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"sluice/runtime/internal/remote"
	"sluice/stages/apply/members"
	"sluice/stages/wire"
)

// ForceNewCluster makes this member the only one of its cluster, to recover from the loss of a majority. It appends
// and commits the removal of all others after the last entry known to be committed. t is the database's membership.
//
// Later entries are discarded, as in etcd. A deposed leader may have written them while the majority committed
// something else; keeping them could, for example, leave a lock held that its owner never acquired. The result is a
// state that the cluster really had. A sole voter keeps its whole log, because it commits entries on its own.
//
// etcd keeps learners and cannot recover from a surviving learner. Here learners are removed and a surviving learner
// is promoted.
//
// Rule: contract/disk-and-peer.md section 14.1.
func (s *Storage) ForceNewCluster(t *members.Table) error {
	last := s.LastIndex()
	list, err := s.dropUncommitted(t)
	if err != nil {
		return err
	}
	if s.LastIndex() < last {
		s.cfg.Logger.Warn("discarding log entries that are not known to be committed; "+
			"they may include acknowledged writes",
			zap.Uint64("first-index", s.LastIndex()+1), zap.Uint64("last-index", last))
	}
	var changes []*raftpb.ConfChange
	switch i := slices.IndexFunc(list, func(m members.Member) bool { return m.ID == s.MemberID }); {
	case i < 0:
		local := members.Member{ID: s.MemberID, PeerURLs: sorted(s.cfg.AdvertisePeerURLs)}
		changes = append(changes, members.Add(local))
	case list[i].IsLearner:
		changes = append(changes, members.Promote(s.MemberID))
	}
	for _, m := range list {
		if m.ID != s.MemberID {
			changes = append(changes, members.Remove(m.ID))
		}
	}
	if len(changes) == 0 {
		return nil
	}
	for _, cc := range changes {
		e := wire.NewEntry(raftpb.EntryConfChange, s.HardState.Term, s.LastIndex()+1, encodeConfChange(cc))
		s.Entries = append(s.Entries, e)
		s.WAL.AppendEntry(e)
	}
	s.HardState.Commit = s.LastIndex()
	s.WAL.AppendState(s.HardState)
	if _, err := s.WAL.Flush(true); err != nil {
		return fmt.Errorf("force a new cluster: %w", err)
	}
	s.cfg.Logger.Info("forcing restart member", zap.String("cluster-id", remote.Hex(s.ClusterID)),
		zap.String("local-member-id", remote.Hex(s.MemberID)), zap.Uint64("commit-index", s.HardState.Commit))
	return nil
}

// dropUncommitted truncates Entries after the last one known to be committed and returns the membership there.
func (s *Storage) dropUncommitted(t *members.Table) ([]members.Member, error) {
	ci, _ := s.Backend.ConsistentIndex()
	n := min(max(s.HardState.Commit, ci, s.Index)-s.Index, uint64(len(s.Entries)))
	list, err := foldMembers(t, s.Entries[:n], ci)
	if err != nil {
		return nil, err
	}
	voters := slices.DeleteFunc(slices.Clone(list), func(m members.Member) bool { return m.IsLearner })
	if len(voters) == 1 && voters[0].ID == s.MemberID {
		return foldMembers(t, s.Entries, ci)
	}
	s.Entries = s.Entries[:n:n]
	return list, nil
}

// foldMembers applies the conf changes after index from to the members of t, and returns the result sorted by ID.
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
