package bootstrap

import (
	"encoding/json"
	"errors"
	"math"
	"os"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/runtime/workers/snapshots"
	"sluice/stages/persist/snap"
	"sluice/stages/persist/wal"
	"sluice/stages/replicate/peer/ask"
)

// ErrDatabaseLost matches the errors about a database that is missing, or older than the start of its log.
var ErrDatabaseLost = errors.New("database is lost")

// lostError makes an error match ErrDatabaseLost without changing its text.
type lostError struct{ error }

func (e lostError) Unwrap() []error { return []error{ErrDatabaseLost, e.error} }

// Log is a member's log, opened without its database. The caller closes WAL.
type Log struct {
	WAL  *wal.WAL
	Snap *snap.Dir

	MemberID, ClusterID uint64
	SnapshotIndex       uint64 // where the log begins
	LastIndex           uint64 // the highest index in the log or the database, committed or not

	others  map[uint64][]string // the peer URLs of the other members, as far as the log shows them
	initial []string            // those in --initial-cluster
	own     []string
}

// OpenLog opens the log of a member whose database may be damaged. Like Open, it discards a torn write, refuses a log
// that has lost synced records, and removes what interrupted downloads have left.
func (c Config) OpenLog() (*Log, error) {
	if err := c.checkLogLocation(); err != nil {
		return nil, err
	}
	dir := snap.Open(snap.Config{Disk: c.WAL.Disk, Path: c.SnapDir, UnsafeNoFsync: c.WAL.UnsafeNoFsync})
	r, err := wal.Recover(c.WAL, dir.NewestName())
	if err != nil {
		return nil, withNextStep(err)
	}
	applied, _ := c.Backend.IndexOf(c.Backend.Path) // 0 if it is damaged, and then no evidence
	if err := r.Check(c.applied(dir, applied, 0)); err != nil {
		r.Abandon()
		return nil, withNextStep(err)
	}
	log := &Log{
		Snap: dir, MemberID: r.Contents.Metadata.NodeID, ClusterID: r.Contents.Metadata.ClusterID,
		SnapshotIndex: r.Snapshot.Index, others: loggedPeers(dir, r), own: c.AdvertisePeerURLs,
	}
	initial, _ := parseInitialCluster(c.InitialCluster, "") // a restart does not require a valid one
	for _, m := range initial.members {
		log.initial = append(log.initial, m.PeerURLs...)
	}
	if log.WAL, err = r.Resume(); err != nil {
		return nil, err
	}
	log.LastIndex = max(log.WAL.LastIndex(), r.Snapshot.Index+uint64(len(r.Contents.Entries)), applied)
	if err := c.removeDownloads(dir, r.Snapshot.Index); err != nil {
		log.WAL.Abandon()
		return nil, err
	}
	return log, nil
}

// removeDownloads removes the received databases, complete or not, except for the one that the log refers to.
func (c Config) removeDownloads(dir *snap.Dir, keep uint64) error {
	if _, err := dir.RemoveTemporary(); err != nil {
		return err
	}
	if _, err := os.Stat(dir.DBPath(keep)); err != nil {
		keep = math.MaxUint64
	}
	_, err := dir.ReleaseDB(keep)
	return err
}

// loggedPeers returns the other members according to the log's snapshot and its membership changes. URLs are missing
// if the snapshot file is unreadable.
func loggedPeers(dir *snap.Dir, r *wal.Recovery) map[uint64][]string {
	peers := map[uint64][]string{}
	for _, id := range slices.Concat(r.Snapshot.ConfState.GetVoters(), r.Snapshot.ConfState.GetLearners()) {
		peers[id] = nil
	}
	if s, err := dir.Read(snap.Name(r.Snapshot.Term, r.Snapshot.Index)); err == nil {
		for _, m := range snapshots.Members(s.GetData()) {
			peers[m.ID] = m.PeerURLs
		}
	}
	for _, e := range r.Contents.Entries {
		var change raftpb.ConfChange
		var m ask.Member
		switch {
		case e.GetType() != raftpb.EntryConfChange || proto.Unmarshal(e.GetData(), &change) != nil:
		case change.GetType() == raftpb.ConfChangeRemoveNode:
			if e.GetIndex() <= r.Contents.HardState.Commit {
				delete(peers, change.GetNodeId())
			}
		case json.Unmarshal(change.GetContext(), &m) == nil:
			peers[change.GetNodeId()] = append(peers[change.GetNodeId()], m.PeerURLs...)
		}
	}
	delete(peers, r.Contents.Metadata.NodeID)
	return peers
}

// PeerURLs returns the addresses at which other members may be found: those in known, in the log and in
// --initial-cluster. It returns none for the only member of a cluster, whatever that flag says.
func (l *Log) PeerURLs(known []string) []string {
	if len(known) == 0 && len(l.others) == 0 {
		return nil
	}
	urls := slices.Concat(known, l.initial)
	for _, more := range l.others {
		urls = append(urls, more...)
	}
	slices.Sort(urls)
	return slices.DeleteFunc(slices.Compact(urls), func(u string) bool { return slices.Contains(l.own, u) })
}
