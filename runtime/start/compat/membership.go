package compat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/runtime/workers/snapshots"
	"sluice/stages/apply/members"
	"sluice/stages/wire"
)

// loggedMembers returns the members according to the snapshot and the log up to the entry last, sorted by ID. Names and
// URLs come from the database where the log has none. The result is empty if the snapshot's members are unknown.
func (d *Directory) loggedMembers(last uint64) []members.Member {
	set := d.snapshotMembers()
	if len(set) == 0 && d.log.Snapshot.Index > 0 {
		return nil
	}
	for _, e := range d.log.Contents.Entries {
		var change raftpb.ConfChange
		var request wire.Request
		if e.GetIndex() > last {
			break
		}
		if e.GetType() == raftpb.EntryConfChange && proto.Unmarshal(e.Data, &change) == nil {
			d.replay(set, &change, e.GetIndex())
		} else if _, v2 := v2Request(e); v2 && request.Decode(e.Data) == nil { // 3.4 stores no names in its database
			published := request.Other.GetClusterMemberAttrSet()
			if m, ok := set[published.GetMember_ID()]; ok {
				m.Name, m.ClientURLs = published.MemberAttributes.Name, published.MemberAttributes.ClientUrls
				set[m.ID] = m
			}
		}
	}
	list := slices.SortedFunc(maps.Values(set), func(a, b members.Member) int { return cmp.Compare(a.ID, b.ID) })
	for i, m := range list {
		if stored, ok := d.db.members.Get(m.ID); ok {
			if len(m.ClientURLs) == 0 {
				list[i].Name, list[i].ClientURLs = cmp.Or(stored.Name, m.Name), stored.ClientURLs
			}
			if len(m.PeerURLs) == 0 {
				list[i].PeerURLs = stored.PeerURLs
			}
		}
	}
	return list
}

func (d *Directory) snapshotMembers() map[uint64]members.Member {
	state := d.log.Snapshot.ConfState
	if len(state.GetVoters()) == 0 { // etcd 3.4 keeps it only in the file
		state = d.snapshot.GetMetadata().GetConfState()
	}
	described := map[uint64]members.Member{}
	for _, m := range snapshots.Members(d.snapshot.GetData()) {
		described[m.ID] = m
	}
	set := map[uint64]members.Member{}
	for _, id := range slices.Concat(state.GetVoters(), state.GetLearners()) {
		m := described[id]
		m.ID, m.IsLearner = id, slices.Contains(state.GetLearners(), id)
		set[id] = m
	}
	return set
}

// replay applies the change in the entry at index to set. The log also holds the changes that the cluster rejected.
func (d *Directory) replay(set map[uint64]members.Member, change *raftpb.ConfChange, index uint64) {
	var subject struct {
		Name      string
		PeerURLs  []string
		IsPromote bool
	}
	_ = json.Unmarshal(change.GetContext(), &subject) // a removal has no context
	id := change.GetNodeId()
	m, present := set[id]
	_, stored := d.db.members.Get(id)
	switch kind := change.GetType(); {
	case kind == raftpb.ConfChangeRemoveNode:
		delete(set, id)
	case present && kind == raftpb.ConfChangeUpdateNode:
		m.PeerURLs = subject.PeerURLs
		set[id] = m
	case present && subject.IsPromote:
		m.IsLearner = false
		set[id] = m
	case !present && kind != raftpb.ConfChangeUpdateNode && !subject.IsPromote && (stored || index > d.db.index):
		set[id] = members.Member{
			ID: id, Name: subject.Name, PeerURLs: subject.PeerURLs, IsLearner: kind == raftpb.ConfChangeAddLearnerNode,
		}
	}
}

// membershipDiffers describes a difference between the members in the database and those that raft had at the same
// entry. It returns "" if there is none, or if the log does not reach that entry.
func (d *Directory) membershipDiffers() string {
	start := d.log.Snapshot.Index
	logged := d.loggedMembers(d.db.index)
	if len(logged) == 0 || d.db.index < start || d.db.index > start+uint64(len(d.log.Contents.Entries)) {
		return ""
	}
	for _, m := range logged {
		if stored, ok := d.db.members.Get(m.ID); !ok {
			return fmt.Sprintf("member %x is in the log, but not in the database", m.ID)
		} else if stored.IsLearner && !m.IsLearner {
			return fmt.Sprintf("member %x is a voter in the log, but a learner in the database", m.ID)
		}
	}
	logged = append(logged, d.loggedMembers(math.MaxUint64)...) // etcd can store a member before the entry's index
	for _, stored := range d.db.members.List() {
		if !slices.ContainsFunc(logged, func(m members.Member) bool { return m.ID == stored.ID }) {
			return fmt.Sprintf("member %x is in the database, but not in the log", stored.ID)
		}
	}
	return ""
}
