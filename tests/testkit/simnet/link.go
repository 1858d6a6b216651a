package simnet

import (
	"context"
	"fmt"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/internal/sleep"
	"sluice/stages/replicate/peer"
)

// item is one thing on its way: an encoded message, the news of a death or of a removal, or the end of a transfer.
type item struct {
	data     []byte
	snapFrom *Node // whose database goes with a MsgSnap
	gone     uint64
	removed  bool
	snapshot peer.SnapshotStatus
	to       uint64
	due      time.Time
}

// link is the way from one member to another.
type link struct {
	to    *Node
	queue []item        // guarded by the network's mu
	wake  chan struct{} // capacity 1
}

func newLink(to *Node) *link { return &link{to: to, wake: make(chan struct{}, 1)} }

func (l *link) full(most int) bool { return len(l.queue) >= most }

// put adds it to the end. The network's mu is held.
func (l *link) put(it item) {
	l.queue = append(l.queue, it)
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// deliverFrom starts the goroutine that delivers what comes over l. The network's mu is held.
func (n *Node) deliverFrom(l *link) {
	n.links.Go(func() {
		for {
			it, ok := l.next(n.ended)
			if !ok || n.deliver(n.ended, it) != nil {
				return
			}
		}
	})
}

// next waits for the first item until it is due.
func (l *link) next(ctx context.Context) (item, bool) {
	for {
		l.to.net.mu.Lock()
		var it item
		found := len(l.queue) > 0
		if found {
			it = l.queue[0]
			l.queue = l.queue[1:]
		}
		l.to.net.mu.Unlock()
		if found {
			return it, sleep.For(ctx, time.Until(it.due))
		}
		select {
		case <-l.wake:
		case <-ctx.Done():
			return item{}, false
		}
	}
}

// deliver hands one item to the member. An error is the member's end.
func (n *Node) deliver(ctx context.Context, it item) error {
	switch {
	case it.gone != 0:
		return n.inbox.Receive(ctx, peer.Input{Gone: it.gone})
	case it.removed:
		return n.inbox.Receive(ctx, peer.Input{Removed: true, To: it.to})
	case it.snapshot != 0:
		return n.inbox.Receive(ctx, peer.Input{Snapshot: it.snapshot, To: it.to})
	}
	m := &raftpb.Message{}
	if err := proto.Unmarshal(it.data, m); err != nil {
		panic(fmt.Sprintf("simnet: decode a message: %v", err))
	}
	if it.snapFrom == nil {
		return n.inbox.Receive(ctx, peer.Input{Messages: []*raftpb.Message{m}})
	}
	status := n.transfer(ctx, it.snapFrom, m)
	n.net.mu.Lock()
	stopped := it.snapFrom.closed
	n.net.mu.Unlock()
	if !stopped {
		_ = it.snapFrom.inbox.Receive(ctx, peer.Input{Snapshot: status, To: n.id}) // who stops meanwhile asks no more
	}
	return ctx.Err()
}
