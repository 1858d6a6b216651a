package simnet

import (
	"context"
	"io"
	"testing"
	"testing/synctest"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/replicate/peer"
	"sluice/tests/testkit/bubble"
)

// place is a member as the network sees it: what it has heard, and the one snapshot that it can send or has received.
type place struct {
	heard    chan peer.Input
	snapshot string
}

func newPlace(snapshot string) *place {
	return &place{heard: make(chan peer.Input, 10), snapshot: snapshot}
}

func (p *place) Receive(_ context.Context, in peer.Input) error {
	p.heard <- in
	return nil
}

func (p *place) Image(uint64) (peer.Image, bool) { return image(p.snapshot), p.snapshot != "" }

func (p *place) SaveDB(_ uint64, r io.Reader) (int64, error) {
	data, err := io.ReadAll(r)
	p.snapshot = string(data)
	return int64(len(data)), err
}

type image string

func (i image) Size() int64 { return int64(len(i)) }

func (i image) Close() error { return nil }

func (i image) WriteTo(w io.Writer) (int64, error) {
	n, err := io.WriteString(w, string(i))
	return int64(n), err
}

// A member that was started again sends the snapshot that it has now, and is told how that went.
func TestSnapshotOfRestarted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := New(1, 0)
		follower, before, after := newPlace(""), newPlace(""), newPlace("the database")
		join := func(id uint64, p *place) *Node {
			node := net.Join(id, p, p, p)
			node.SetMembership(peer.Membership{Members: []peer.Member{{ID: 1}, {ID: 2}}})
			go node.Run(t.Context())
			return node
		}
		send := func(from *Node, m *raftpb.Message) {
			m.From, m.To = new(uint64(1)), new(uint64(2))
			if refused := from.Send(2, []*raftpb.Message{m}); len(refused) != 0 {
				t.Fatalf("%s was refused", m.GetType())
			}
			synctest.Wait()
		}
		join(2, follower)
		first := join(1, before)
		send(first, &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum()})
		first.Close()
		send(join(1, after), &raftpb.Message{Type: raftpb.MsgSnap.Enum()})
		if follower.snapshot != "the database" {
			t.Errorf("the follower has received %q", follower.snapshot)
		}
		if len(after.heard) != 1 || len(before.heard) != 0 {
			t.Fatalf("%d and %d inputs to the members before and after the restart, want 0 and 1", len(before.heard), len(after.heard))
		}
		if in := <-after.heard; in.Snapshot != peer.SnapshotDelivered || in.To != 2 {
			t.Errorf("the sender was told %+v", in)
		}
	})
}
