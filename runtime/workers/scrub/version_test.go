package scrub

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"sluice/internal/version"
	"sluice/mailbox"
	"sluice/stages/apply"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/apply/mvcc"
	"sluice/stages/wire"
)

// effectDigests has one entry for each apply version. Never change the entry of a released version.
var effectDigests = map[int]string{
	1: "44478f995c4d5fa9",
}

// store is an apply stage without goroutines.
type store struct {
	*apply.Stage
	t     *testing.T
	log   *mailbox.Mailbox[apply.Message]
	index uint64
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openStore(t *testing.T) *store {
	disk, err := backend.Open(backend.Config{Path: filepath.Join(t.TempDir(), "db"), MappingBytes: 1 << 20})
	must(t, err)
	s := &store{t: t, log: mailbox.New[apply.Message](mailbox.Config{Name: "apply", Capacity: 1})}
	s.Stage, err = apply.New(apply.Config{
		Log: s.log.Receiver(), Out: s, Backend: disk, LocalID: 1, LearnersMax: 1, LeaseTTLMin: 2,
		ServerVersion: members.Version{Major: 3, Minor: 7}, CheckpointEntries: 1 << 40,
	})
	must(t, err)
	t.Cleanup(func() {
		s.Close()
		must(t, disk.Close())
	})
	return s
}

func (*store) Events(context.Context, wire.EventBatch) error     { return nil }
func (*store) Leases(context.Context, []apply.LeaseChange) error { return nil }
func (*store) Complete([]wire.Result)                            {}
func (*store) Published(uint64)                                  {}
func (*store) Acknowledge(apply.Ack)                             {}
func (*store) RaiseNoSpace()                                     {}

// apply applies a request in text format, or a membership change after the word "conf".
func (s *store) apply(line string) {
	s.index++
	kind, m := raftpb.EntryNormal, proto.Message(&pb.InternalRaftRequest{})
	line, isConf := strings.CutPrefix(line, "conf ")
	if isConf {
		kind, m = raftpb.EntryConfChange, &raftpb.ConfChange{}
	}
	must(s.t, prototext.Unmarshal([]byte(line), m))
	if r, ok := m.(*pb.InternalRaftRequest); ok {
		r.Header = &pb.RequestHeader{ID: s.index, Username: r.Header.GetUsername(), AuthRevision: r.Header.GetAuthRevision()}
	}
	data, err := proto.Marshal(m)
	must(s.t, err)
	batch := apply.Batch{Entries: []*raftpb.Entry{wire.NewEntry(kind, 1, s.index, data)}}
	must(s.t, s.log.Sender(mailbox.Refuse).Send(s.t.Context(), batch))
	must(s.t, s.Step(s.t.Context(), apply.InputLog))
}

// Members of one apply version may fence each other, so they must compute the same digests from the same entries.
func TestApplyVersionChangesWithTheEffectOfEntries(t *testing.T) {
	script, err := os.ReadFile("testdata/effects.txt")
	must(t, err)
	s, hash := openStore(t), sha256.New()
	for line := range strings.Lines(string(script)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		s.apply(line)
		for next, done := (mvcc.Position{}), false; !done; done = next == (mvcc.Position{}) {
			r := Job{store: s, round: round{Start: next, Bytes: 300}}.Run(func() error { return nil }).report
			if !r.sound() {
				t.Fatalf("after %s: %+v", line, r)
			}
			must(t, json.NewEncoder(hash).Encode([]any{r.Digest, r.Membership}))
			next = r.Digest.Next
		}
	}
	if got := fmt.Sprintf("%.8x", hash.Sum(nil)); got != effectDigests[version.Apply] {
		t.Errorf("the effect of an entry, or its digest, has changed: increase version.Apply and add %q "+
			"to effectDigests. Otherwise older members would fence upgraded ones.", got)
	}
}
