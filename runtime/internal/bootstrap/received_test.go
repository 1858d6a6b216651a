package bootstrap

import (
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/internal/dbcheck"
	"sluice/stages/apply/members"
)

func TestDatabaseAheadOfItsSnapshotNeedsAnEarlierTermAndTheSameMembers(t *testing.T) {
	for name, c := range map[string]struct {
		term    uint64
		voters  []uint64
		refusal string
	}{
		"the snapshot's term":    {term: 3},
		"a term in between":      {term: 4},
		"no term":                {term: 0, refusal: "of term 0"},
		"before the snapshot":    {term: 2, refusal: "of term 2"},
		"the sender's own term":  {term: 5, refusal: "of term 5"},
		"a different membership": {term: 3, voters: []uint64{1}, refusal: "with other members"},
	} {
		t.Run(name, func(t *testing.T) {
			m := &raftpb.Message{Term: new(uint64(5)), Snapshot: &raftpb.Snapshot{
				Data: []byte("members"),
				Metadata: &raftpb.SnapshotMetadata{
					Index: new(uint64(7)), Term: new(uint64(3)), ConfState: &raftpb.ConfState{Voters: c.voters},
				},
			}}
			got, err := relabel(m, dbcheck.Facts{Index: 9, Term: c.term, Members: &members.Table{}})
			if c.refusal != "" {
				if err == nil || !strings.Contains(err.Error(), c.refusal) {
					t.Fatalf("got %v, want an error with %q", err, c.refusal)
				}
				return
			}
			label := got.GetMetadata()
			if err != nil || label.GetIndex() != 9 || label.GetTerm() != c.term || string(got.GetData()) != "members" {
				t.Fatalf("got %v, %v, want entry 9 of term %d with the same data", got, err, c.term)
			}
		})
	}
}
