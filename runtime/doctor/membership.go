package doctor

import (
	"cmp"
	"encoding/json"
	"os"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/runtime/dbcheck"
	"sluice/runtime/workers/snapshots"
	"sluice/stages/apply/members"
	"sluice/stages/persist/snap"
	"sluice/stages/wire"
)

// membership is the member list as of one entry.
type membership struct {
	index uint64
	list  []members.Member
}

// readSnapshotFiles checks the .snap files and returns the membership in the newest valid one.
func (e *examiner) readSnapshotFiles(snaps *snap.Dir) (newest membership) {
	files, _ := os.ReadDir(snaps.Path()) // a start does not need them
	for _, file := range files {
		if !strings.HasSuffix(file.Name(), snap.Suffix) || !file.Type().IsRegular() {
			continue
		}
		s, err := snaps.Read(file.Name())
		if err != nil {
			e.badSnapshotFiles = append(e.badSnapshotFiles, err)
		} else if list := snapshots.Members(s.GetData()); len(list) > 0 {
			newest = membership{s.GetMetadata().GetIndex(), list}
		}
	}
	return newest
}

// findMembers sets the newest known member list: that of a database or a snapshot file, with the committed changes in
// the log. It leaves the list empty if it could describe another cluster.
func (e *examiner) findMembers(known membership) {
	db := e.db
	if e.received != nil && e.received.sound() {
		db = *e.received
	}
	if t := db.facts.Members; t != nil && db.facts.Index >= e.log.Snapshot.Index {
		e.removed = t.Removed(e.memberID)
		// A member that is joining is not listed yet.
		if _, listed := t.Get(e.memberID); listed || e.removed || e.history == nil {
			known = membership{db.facts.Index, slices.Clone(t.List())}
		}
	}
	if e.log.Recovery != nil {
		if known.index < e.log.Snapshot.Index {
			return // changes in between are unknown
		}
		known.replay(e.log)
	}
	e.members = known.list
	slices.SortFunc(e.members, func(a, b members.Member) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	if e.memberID == 0 && len(e.members) == 1 {
		e.memberID = e.members[0].ID
	}
}

// replay applies the membership changes and published names in the log.
func (m *membership) replay(log dbcheck.Log) {
	const fieldMemberAttributes = 1301 // of InternalRaftRequest
	for _, entry := range log.Recovery.Contents.Entries {
		switch {
		case entry.GetIndex() <= m.index:
		case entry.GetType() == raftpb.EntryConfChange && entry.GetIndex() <= log.HardState.Commit:
			m.change(entry.Data)
		case entry.GetType() == raftpb.EntryNormal && wire.Has(entry.Data, fieldMemberAttributes):
			m.publish(entry.Data)
		}
	}
}

func (m *membership) find(id uint64) int {
	return slices.IndexFunc(m.list, func(member members.Member) bool { return member.ID == id })
}

func (m *membership) change(data []byte) {
	var change raftpb.ConfChange
	if proto.Unmarshal(data, &change) != nil {
		return
	}
	var subject members.Member
	_ = json.Unmarshal(change.GetContext(), &subject) // a removal has no context
	switch i, kind := m.find(change.GetNodeId()), change.GetType(); {
	case i < 0:
		if kind != raftpb.ConfChangeUpdateNode && len(subject.PeerURLs) > 0 {
			m.list = append(m.list, subject)
		}
	case kind == raftpb.ConfChangeRemoveNode:
		m.list = slices.Delete(m.list, i, i+1)
	case kind == raftpb.ConfChangeUpdateNode:
		m.list[i].PeerURLs = subject.PeerURLs
	case kind == raftpb.ConfChangeAddNode:
		m.list[i].IsLearner = false
	}
}

func (m *membership) publish(data []byte) {
	var request wire.Request
	if request.Decode(data) != nil {
		return
	}
	set := request.Other.GetClusterMemberAttrSet()
	if i := m.find(set.GetMember_ID()); i >= 0 {
		published := set.GetMemberAttributes()
		m.list[i].Name, m.list[i].ClientURLs = published.GetName(), published.GetClientUrls()
	}
}
