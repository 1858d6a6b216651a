package deterministic

import (
	"bytes"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/wire"
)

const keys = 4

// history is the committed log and a model of the state after each entry. Element 0 is the empty state.
type history []state

type state struct {
	entry       *raftpb.Entry
	committedBy uint64 // the entry was committed in this term or an earlier one
	revision    int64
	values      [keys][]byte
	membership  *membership
	compacted   int64
	leases      []int64
	leaseOf     [keys]int64
}

type membership struct {
	voters, learners, removed []uint64 // ascending
}

func (h history) last() uint64            { return uint64(len(h) - 1) }
func (h history) membership() *membership { return h[h.last()].membership }
func (h history) removed(id uint64) bool  { return slices.Contains(h.membership().removed, id) }
func (m *membership) all() []uint64       { return slices.Concat(m.voters, m.learners) }

// operation is a decoded entry. It is zero for an empty one.
type operation struct {
	id      uint64
	request wire.Request
	change  *raftpb.ConfChange
}

func decode(e *raftpb.Entry) (op operation) {
	var err error
	if e.GetType() == raftpb.EntryConfChange {
		op.change = &raftpb.ConfChange{}
		err = proto.Unmarshal(e.GetData(), op.change)
		op.id = op.change.GetId()
	} else if len(e.GetData()) > 0 {
		err = op.request.Decode(e.GetData())
		op.id = op.request.ID
	}
	if err != nil {
		panic(err)
	}
	return op
}

// after returns the state that follows s.
func (s state) after(e *raftpb.Entry, op operation) state {
	s.entry = e
	switch r := op.request; {
	case op.change != nil:
		s.membership = s.membership.after(op.change)
	case r.Put != nil && (r.Put.Lease == 0 || slices.Contains(s.leases, r.Put.Lease)):
		s.values[r.Put.Key[0]], s.leaseOf[r.Put.Key[0]] = r.Put.Value, r.Put.Lease
		s.revision++
	case r.DeleteRange != nil:
		s.remove(func(key byte) bool { return inRange(key, r.DeleteRange.Key, r.DeleteRange.RangeEnd) })
	case r.Compaction != nil && r.Compaction.Revision <= s.revision:
		s.compacted = max(s.compacted, r.Compaction.Revision)
	case r.Other.GetLeaseGrant() != nil:
		s.leases = append(slices.Clip(s.leases), r.Other.LeaseGrant.ID)
	case r.Other.GetLeaseRevoke() != nil:
		id := r.Other.LeaseRevoke.ID
		s.leases = slices.DeleteFunc(slices.Clone(s.leases), func(other int64) bool { return other == id })
		s.remove(func(key byte) bool { return s.leaseOf[key] == id })
	}
	return s
}

func inRange(key byte, from, end []byte) bool {
	return key == from[0] || len(end) > 0 && from[0] < key && key < end[0]
}

// remove deletes keys in one revision.
func (s *state) remove(selected func(key byte) bool) {
	revision := s.revision + 1
	for key := range byte(keys) {
		if s.values[key] != nil && selected(key) {
			s.values[key], s.leaseOf[key], s.revision = nil, 0, revision
		}
	}
}

func (m *membership) after(change *raftpb.ConfChange) *membership {
	id := change.GetNodeId()
	with := func(ids []uint64) []uint64 { return slices.Sorted(slices.Values(append(slices.Clone(ids), id))) }
	without := func(ids []uint64) []uint64 {
		return slices.DeleteFunc(slices.Clone(ids), func(other uint64) bool { return other == id })
	}
	next := &membership{m.voters, m.learners, m.removed}
	switch kind := change.GetType(); {
	case slices.Contains(m.removed, id), slices.Equal(m.voters, []uint64{id}): // refused
	case kind == raftpb.ConfChangeAddLearnerNode && slices.Contains(m.all(), id): // refused
	case kind == raftpb.ConfChangeAddLearnerNode:
		next.learners = with(m.learners)
	case kind == raftpb.ConfChangeAddNode:
		next.voters, next.learners = with(without(m.voters)), without(m.learners)
	case kind == raftpb.ConfChangeRemoveNode:
		next.voters, next.learners, next.removed = without(m.voters), without(m.learners), with(m.removed)
	}
	return next
}

func sameEntry(a, b *raftpb.Entry) bool {
	return a.GetTerm() == b.GetTerm() && a.GetType() == b.GetType() && bytes.Equal(a.GetData(), b.GetData())
}
