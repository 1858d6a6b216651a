//go:build integration || long

package peer_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/replicate"
	"sluice/stages/replicate/peer"
	"sluice/stages/replicate/peer/ask"
	"sluice/stages/wire"
	"sluice/tests/testkit/wait"
)

// stand is a member of which only replicate and the Transport are real: its disk is memory, and its state machine
// notes what it was given.
type stand struct {
	*replicate.Stage
	*peer.Transport
	t *testing.T

	mu        sync.Mutex
	last      uint64
	puts      map[string]string
	installed *raftpb.Snapshot
	databases map[uint64][]byte
	refusals  int
}

func newStand(t *testing.T, id, cluster uint64, l net.Listener, others ...peer.Member) *stand {
	t.Helper()
	s := &stand{t: t, puts: map[string]string{}, databases: map[uint64][]byte{}}
	url := "http://" + l.Addr().String()
	var err error
	s.Transport, err = peer.New(peer.Config{
		Local: id, Cluster: cluster, URLs: []string{url}, Version: "3.7.4", Inbox: s, Images: s, Databases: s,
	})
	if err != nil {
		t.Fatal(err)
	}
	s.Stage, err = replicate.New(replicate.Config{
		Settings: replicate.Settings{ID: id, PreVote: true}, Tick: 100 * time.Millisecond,
		IntakeMessages: 16, PeerMessages: 16, Persist: s, Apply: s, Peers: s.Transport, Propose: proposers{t},
	})
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/raft", s.Handler())
	mux.Handle("/raft/", s.Handler())
	mux.HandleFunc("/version", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"etcdserver":"3.7.4","etcdcluster":"3.7.0","storage":"3.7.0"}`)
	})
	server := &http.Server{Handler: mux}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(peer.ListenerWithTimeouts(l, 0, 0)) })
	running.Go(func() { _ = s.Stage.Run(ctx) })
	running.Go(func() { _ = s.Transport.Run(ctx) })
	running.Go(func() {
		tick := time.NewTicker(100 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				s.Tick()
			case <-ctx.Done():
				return
			}
		}
	})
	t.Cleanup(func() {
		cancel()
		server.Close()
		running.Wait()
	})
	s.SetMembership(peer.Membership{Members: append(others, peer.Member{ID: id, URLs: []string{url}})})
	return s
}

func (s *stand) Receive(ctx context.Context, in peer.Input) error {
	return s.Stage.Receive(ctx, replicate.PeerInput{
		Messages: in.Messages, Unsent: in.Unsent, Unreachable: in.Unreachable,
		Snapshot: replicate.SnapshotStatus(in.Snapshot), To: in.To,
	})
}

func (s *stand) Append(a replicate.Append) error {
	s.mu.Lock()
	if a.Snapshot != nil {
		s.last = a.Snapshot.GetMetadata().GetIndex()
	}
	if n := len(a.Entries); n > 0 {
		s.last = a.Entries[n-1].GetIndex()
	}
	last := s.last
	s.mu.Unlock()
	s.Persisted(replicate.PersistAck{Appends: 1, Responses: a.Responses, LastIndex: last})
	return nil
}

func (s *stand) Checkpoint(replicate.Checkpoint) error { return nil }

func (s *stand) Apply(b replicate.Batch) error {
	ack := replicate.ApplyAck{Batches: 1, Responses: b.Responses}
	s.mu.Lock()
	for _, e := range b.Entries {
		ack.Index = e.GetIndex()
		switch e.GetType() {
		case raftpb.EntryConfChange:
			cc := &raftpb.ConfChange{}
			if err := proto.Unmarshal(e.GetData(), cc); err != nil {
				s.t.Error(err)
			}
			ack.Verdicts = append(ack.Verdicts, replicate.Verdict{Change: cc})
		default:
			var r wire.Request
			if err := r.Decode(e.GetData()); err != nil {
				s.t.Error(err)
			}
			if r.Put != nil {
				s.puts[string(r.Put.Key)] = string(r.Put.Value)
			}
		}
	}
	s.mu.Unlock()
	s.Applied(ack)
	return nil
}

func (s *stand) Install(in replicate.Install) error {
	index := in.Snapshot.GetMetadata().GetIndex()
	s.mu.Lock()
	s.installed = in.Snapshot
	held := len(s.databases[index]) > 0
	s.mu.Unlock()
	if !held {
		s.t.Errorf("a snapshot at %d without its database", index)
	}
	s.Applied(replicate.ApplyAck{Batches: 1, Index: index})
	return nil
}

func (s *stand) WantSnapshot() {
	s.mu.Lock()
	snapshot := s.installed
	s.mu.Unlock()
	go func() { _ = s.Offer(s.t.Context(), snapshot) }()
}

func (s *stand) SnapshotSpent(uint64) {}

// proposers is nobody: proposals come from the etcd members only.
type proposers struct{ t *testing.T }

func (proposers) ReadIndexed(uint64, uint64)                  {}
func (proposers) Standing(replicate.Standing)                 {}
func (proposers) Backlog(int64)                               {}
func (proposers) Complete([]wire.Result)                      {}
func (p proposers) Refuse([]*raftpb.Entry, replicate.Refusal) { p.t.Error("refused") }

func (s *stand) SaveDB(index uint64, r io.Reader) (int64, error) {
	b, err := io.ReadAll(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.databases[index] = b
	return int64(len(b)), err
}

func (s *stand) Image(index uint64) (peer.Image, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b, ok := s.databases[index]
	return database{bytes.NewReader(b)}, ok
}

func (s *stand) has(key, value string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.puts[key] == value
}

// TestRealEtcd: a member with this Transport joins a running etcd: it is sent a snapshot and entries, votes once it
// is promoted, takes over leadership, forwards and orders what the etcd members propose and read, and sends a
// snapshot to an etcd that joins.
func TestRealEtcd(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	defer cancel()
	e1, e2 := newEtcd(t, "e1"), newEtcd(t, "e2")
	e1.start(t)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(nil, err)
	ours := "http://" + l.Addr().String()
	added, err := e1.cl.MemberAddAsLearner(ctx, []string{ours})
	must(added, err)
	_, err = e1.cl.MemberAddAsLearner(ctx, []string{e2.Peer})
	must(nil, err)
	for i := range 200 {
		must(e1.cl.Put(ctx, fmt.Sprintf("before%03d", i), strings.Repeat("v", 100)))
	}
	var others []peer.Member
	var e1ID uint64
	for _, m := range added.Members {
		if m.ID != added.Member.ID {
			e1ID = m.ID
			others = append(others, peer.Member{ID: m.ID, URLs: m.PeerURLs})
		}
	}
	list, err := e1.cl.MemberList(ctx)
	must(list, err)
	for _, m := range list.Members {
		if m.ID != e1ID && m.ID != added.Member.ID {
			others = append(others, peer.Member{ID: m.ID, URLs: m.PeerURLs})
		}
	}
	s := newStand(t, added.Member.ID, added.Header.ClusterId, l, others...)

	// A learner, from a snapshot on.
	wait.For(t, "snapshot", func() bool { s.mu.Lock(); defer s.mu.Unlock(); return s.installed != nil })
	must(e1.cl.Put(ctx, "learner", "1"))
	wait.For(t, "entry", func() bool { return s.has("learner", "1") })
	if s.Sluice(e1ID) || s.ActiveSince(e1ID).IsZero() {
		t.Error("etcd is not connected, or taken for Sluice")
	}

	wait.For(t, "four streams", func() bool {
		for _, st := range s.Transport.Status() {
			if st.ID == e1ID && st.Reading == 2 && st.Writing == 2 {
				return true
			}
		}
		return false
	})

	// A voter: without its acknowledgements nothing is committed.
	wait.For(t, "promotion", func() bool { _, err := e1.cl.MemberPromote(ctx, added.Member.ID); return err == nil })
	for i := range 100 {
		must(e1.cl.Put(ctx, fmt.Sprintf("voter%d", i), strings.Repeat("v", i*1000)))
	}
	wait.For(t, "entry", func() bool { return s.has("voter99", strings.Repeat("v", 99000)) })

	// The leader: etcd forwards to it, and is a follower like any other.
	wait.For(t, "leadership", func() bool {
		_, _ = e1.cl.MoveLeader(ctx, added.Member.ID)
		return s.Standing().Leading
	})
	for i := range 50 {
		must(e1.cl.Put(ctx, fmt.Sprintf("led%d", i), strings.Repeat("v", i*1000)))
	}
	got, err := e1.cl.Get(ctx, "led49") // linearizable: a read index from the leader
	must(got, err)
	if len(got.Kvs) != 1 || len(got.Kvs[0].Value) != 49000 {
		t.Errorf("read %d keys", len(got.Kvs))
	}

	// An etcd that joins gets the snapshot from here.
	e2.Others, e2.Joining = []string{"e1=" + e1.Peer, "s=" + ours}, true
	e2.start(t)
	wait.For(t, "state of the joiner", func() bool {
		first, err1 := e2.cl.Get(ctx, "before000", clientv3.WithSerializable())
		last, err2 := e2.cl.Get(ctx, "led49", clientv3.WithSerializable())
		return err1 == nil && err2 == nil && len(first.Kvs) == 1 && len(last.Kvs) == 1
	})
	c := ask.New(ask.Config{Cluster: added.Header.ClusterId})
	defer c.Close()
	h1, err1 := c.HashKV(ctx, []string{e1.Peer}, got.Header.Revision)
	h2, err2 := c.HashKV(ctx, []string{e2.Peer}, got.Header.Revision) // a learner serves no Maintenance
	if err1 != nil || err2 != nil || h1.Hash != h2.Hash {
		t.Errorf("hashes %+v and %+v: %v %v", h1, h2, err1, err2)
	}
	askEtcd(t, ctx, c, e1, added.Header.ClusterId, got.Header.Revision)
}

// askEtcd puts every question of package ask to a real member.
func askEtcd(t *testing.T, ctx context.Context, c *ask.Client, e *process, cluster uint64, rev int64) {
	urls := []string{"http://127.0.0.1:1", e.Peer} // the first one does not answer
	if v, cv, err := c.Version(ctx, urls); err != nil || v != "3.7.4" || cv != "3.7.0" {
		t.Errorf("version %s %s %v", v, cv, err)
	}
	if id, ms, err := c.Cluster(ctx, urls); err != nil || id != cluster || len(ms) != 3 {
		t.Errorf("cluster %x %v %v", id, ms, err)
	}
	if on, err := c.DowngradeEnabled(ctx, urls); err != nil || on {
		t.Errorf("downgrade %v %v", on, err)
	}
	h, err := c.HashKV(ctx, urls, rev)
	want, werr := e.cl.HashKV(ctx, e.Client, rev)
	if err != nil || werr != nil || h.Hash != want.Hash || h.HashRevision != rev {
		t.Errorf("hash %+v %v, want %v %v", h, err, want, werr)
	}
	_, err = c.HashKV(ctx, urls, rev+1e6)
	if !errors.Is(err, ask.ErrFutureRevision) {
		t.Errorf("hash of the future: %v", err)
	}
	// e does not lead, and knows no lease: it says the latter.
	if _, err = c.Renew(ctx, urls, 1234); !errors.Is(err, ask.ErrLeaseNotFound) && !errors.Is(err, ask.ErrNotLeader) {
		t.Errorf("renewal: %v", err)
	}
	if _, _, err = c.TimeToLive(ctx, urls, 1234); err == nil {
		t.Error("time to live of an unknown lease")
	}
	if _, err = c.Promote(ctx, urls, 1234, ""); !errors.Is(err, ask.ErrMemberNotFound) {
		t.Errorf("promotion: %v", err)
	}
}
