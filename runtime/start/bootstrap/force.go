package bootstrap

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/runtime/dbcheck"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/snapshots"
	"sluice/stages/apply/members"
	"sluice/stages/persist/wal"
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
// is promoted. The caller must go on with BumpRevision. If a voter is removed, BumpPending recalls that after a crash.
//
// Rule: contract/disk-and-peer.md section 14.1.
func (s *Storage) ForceNewCluster(t *members.Table) error {
	last := s.LastIndex()
	applied, _ := s.Backend.ConsistentIndex()
	kept, err := s.survivor(t, applied, s.cfg.LearnersMax)
	if err != nil {
		return err
	}
	if kept.index == 0 {
		return errors.New("cannot force a new cluster: this member has no committed entry, so the cluster would be " +
			"empty; force another survivor, restore a backup, or start without --force-new-cluster")
	}
	isLocal := func(m members.Member) bool { return m.ID == s.MemberID }
	if slices.ContainsFunc(t.List(), isLocal) && !slices.ContainsFunc(kept.members, isLocal) {
		return errors.New("cannot force a new cluster: this member has been removed from the cluster; " +
			"force another survivor, or restore a backup")
	}
	// Even if the bump is cut short and etcd takes over, no new member may rebuild the store from the first entry.
	if kept.lossy && s.Index == 0 && applied > 0 {
		if err := s.snapshotAt(applied, t.ConfState(), snapshots.Data(t)); err != nil {
			return fmt.Errorf("force a new cluster: %w", err)
		}
	}
	s.Entries = slices.Clip(s.Entries[:kept.index-s.Index])
	if s.LastIndex() < last {
		s.cfg.Logger.Warn("discarding log entries that are not known to be committed; "+
			"they may include acknowledged writes",
			zap.Uint64("first-index", s.LastIndex()+1), zap.Uint64("last-index", last))
	}
	changes := s.leaveAlone(kept.members)
	if len(changes) == 0 {
		return nil
	}
	if final := changes[len(changes)-1]; kept.lossy && final.GetType() == raftpb.ConfChangeRemoveNode {
		final.Context = []byte(bumpRequest)
	}
	// A torn write can keep some changes without their commit. With the kept entries committed ahead of them, the next
	// start finds the same other voters: it lacks a quorum, or is forced and repeats the changes.
	if n := len(s.Entries); n > 0 {
		s.setCommit(s.LastIndex(), s.Entries[n-1].GetTerm())
		s.WAL.AppendState(s.HardState)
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
	s.cfg.Logger.Info("forcing restart member", zap.String("cluster-id", text.Hex(s.ClusterID)),
		zap.String("local-member-id", text.Hex(s.MemberID)), zap.Uint64("commit-index", s.HardState.Commit))
	return nil
}

// reportDatabaseAhead logs etcd's message for a forced start that is refused with a database that is ahead of its log.
func (c *Config) reportDatabaseAhead(s *Storage, log *wal.Recovery) {
	applied, _ := s.Backend.ConsistentIndex()
	if last := log.Snapshot.Index + uint64(len(log.Contents.Entries)); c.Forced && applied > last {
		c.Logger.Error("adjusted commit index is ahead of the last WAL entry",
			zap.Uint64("adjusted-commit-index", applied), zap.Uint64("last-wal-entry-index", last))
	}
}

// leaveAlone returns the changes that make this member the only one of list, and a voter.
func (s *Storage) leaveAlone(list []members.Member) (changes []*raftpb.ConfChange) {
	switch i := slices.IndexFunc(list, func(m members.Member) bool { return m.ID == s.MemberID }); {
	case i < 0:
		local := members.Member{ID: s.MemberID, PeerURLs: sorted(s.cfg.AdvertisePeerURLs)}
		changes = append(changes, members.Add(local))
	case list[i].IsLearner:
		changes = append(changes, members.Promote(s.MemberID))
	}
	for _, m := range peercall.Others(list, s.MemberID) {
		changes = append(changes, members.Remove(m.ID))
	}
	return changes
}

// survivor is the part of a member's history that a forced start keeps.
type survivor struct {
	index   uint64           // of the last entry
	members []members.Member // after that entry
	lossy   bool             // other voters may have committed later entries
}

// survivor decides what ForceNewCluster keeps, given a database with the membership t that ends at the entry applied.
func (s *Storage) survivor(t *members.Table, applied uint64, learnersMax int) (survivor, error) {
	committed := max(s.HardState.Commit, impliedCommit(s.Entries).GetIndex(), applied, s.Index)
	n := min(committed-s.Index, uint64(len(s.Entries)))
	list, err := possibleMembers(t, s.Entries[:n], applied, learnersMax)
	if err == nil && s.soleVoter(list) {
		n = uint64(len(s.Entries))
		list, err = possibleMembers(t, s.Entries, applied, learnersMax)
	}
	return survivor{index: max(s.Index+n, applied), members: list, lossy: !s.soleVoter(list)}, err
}

// possibleMembers returns the members that apply will have after entries. It adds the voters that a higher learnersMax
// would admit, because the cluster may have run with one, and they may then have committed later entries.
func possibleMembers(
	t *members.Table, entries []*raftpb.Entry, applied uint64, learnersMax int,
) ([]members.Member, error) {
	list, err := foldMembers(t, entries, applied, learnersMax)
	if err != nil {
		return nil, err
	}
	unlimited, err := foldMembers(t, entries, applied, math.MaxInt)
	for _, voter := range voters(unlimited) {
		if !slices.ContainsFunc(list, func(m members.Member) bool { return m.ID == voter.ID }) {
			list = append(list, voter)
		}
	}
	return list, err
}

func (s *Storage) soleVoter(list []members.Member) bool {
	list = voters(list)
	return len(list) == 1 && list[0].ID == s.MemberID
}

func voters(list []members.Member) []members.Member {
	return slices.DeleteFunc(slices.Clone(list), func(m members.Member) bool { return m.IsLearner })
}

// ForcedIndex returns the last entry that ForceNewCluster would keep of a log and the database that it continues.
// Survivors keep prefixes of one history, so the one with the highest index has everything that the others would keep.
func ForcedIndex(log *wal.Recovery, db dbcheck.Facts) (uint64, error) {
	const learnersMax = 1 // the default; a data directory does not record the setting
	s := Storage{
		MemberID: log.Contents.Metadata.NodeID, Index: log.Snapshot.Index,
		HardState: log.Contents.HardState, Entries: log.Contents.Entries,
	}
	kept, err := s.survivor(cmp.Or(db.Members, &members.Table{}), db.Index, learnersMax)
	return kept.index, err
}
