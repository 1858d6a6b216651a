package bootstrap

import (
	"encoding/json"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
)

// foldMembers returns the members of t after the conf changes that follow the index from, sorted by ID. Like apply, it
// skips the changes that are invalid or exceed learnersMax.
func foldMembers(t *members.Table, entries []*raftpb.Entry, from uint64, learnersMax int) ([]members.Member, error) {
	set, err := members.Load(tableRecords{t}, tableRecords{t}, 0, learnersMax)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if e.GetIndex() <= from || e.GetType() != raftpb.EntryConfChange {
			continue
		}
		cc := &raftpb.ConfChange{}
		if err := proto.Unmarshal(e.Data, cc); err != nil {
			return nil, fmt.Errorf("read conf change %d: %w", e.GetIndex(), err)
		}
		_ = set.Apply(cc) // a refused change has no effect
	}
	return set.Table().List(), nil
}

// tableRecords presents a membership as the records that it was loaded from, and discards writes.
type tableRecords struct{ table *members.Table }

func (tableRecords) Get(backend.Bucket, []byte) []byte  { return nil }
func (tableRecords) Put(backend.Bucket, []byte, []byte) {}
func (tableRecords) Delete(backend.Bucket, []byte)      {}

func (r tableRecords) Scan(bucket backend.Bucket, _, _ []byte, visit func(key, value []byte) bool) {
	switch bucket {
	case backend.Members:
		for _, m := range r.table.List() {
			value, _ := json.Marshal(m) // it has only numbers and strings
			visit([]byte(members.Hex(m.ID)), value)
		}
	case backend.MembersRemoved:
		for _, id := range r.table.RemovedIDs() {
			visit([]byte(members.Hex(id)), nil)
		}
	}
}
