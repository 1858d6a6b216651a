package simnet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/mailbox"
	"sluice/stages/replicate/peer"
)

// Faults are what every way does to messages.
type Faults struct {
	DelayMin time.Duration // of a message on its way
	DelayMax time.Duration
}

// Net is the network. Every method may be called by any goroutine.
type Net struct {
	queueMax int

	mu     sync.Mutex // guards all below
	random *rand.Rand
	faults Faults
	nodes  map[uint64]*Node
	cut    map[[2]uint64]bool // from, to
	dead   map[uint64]bool    // crashed, and its address refuses connections
}

// New makes a network without faults. queueMax is how many messages wait on one way at most; 0 is 4096.
func New(seed uint64, queueMax int) *Net {
	if queueMax <= 0 {
		queueMax = 4096
	}
	return &Net{
		queueMax: queueMax, random: rand.New(rand.NewPCG(seed, seed)), nodes: map[uint64]*Node{},
		cut: map[[2]uint64]bool{}, dead: map[uint64]bool{},
	}
}

// Set replaces the faults.
func (n *Net) Set(f Faults) {
	n.mu.Lock()
	n.faults = f
	n.mu.Unlock()
}

// Cut makes every message from one member to the other vanish, Heal all messages pass again.
func (n *Net) Cut(from, to uint64) {
	n.mu.Lock()
	n.cut[[2]uint64{from, to}] = true
	n.mu.Unlock()
}

// Isolate cuts every way from and to a member.
func (n *Net) Isolate(id uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for other := range n.nodes {
		if other != id {
			n.cut[[2]uint64{id, other}], n.cut[[2]uint64{other, id}] = true, true
		}
	}
}

// Heal takes all cuts back.
func (n *Net) Heal() {
	n.mu.Lock()
	clear(n.cut)
	n.mu.Unlock()
}

// Crash tells the others that the member's process has died and its address refuses connections: they get Gone
// behind its last message. What was on its way to it is lost.
func (n *Net) Crash(id uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dead[id] = true
	for other, node := range n.nodes {
		if other == id || n.cut[[2]uint64{id, other}] {
			continue
		}
		if l := node.from[id]; l != nil {
			l.put(item{gone: id, due: time.Now()})
		}
	}
}

// Node is one member's end of the network.
type Node struct {
	net       *Net
	id        uint64
	inbox     peer.Inbox
	images    peer.Images
	databases peer.Databases
	answers   map[string]func([]byte) ([]byte, error)

	stop  context.CancelFunc
	ended context.Context

	// Guarded by net.mu.
	from    map[uint64]*link // by sender
	known   map[uint64]bool
	barred  map[uint64]bool // removed for ever
	told    bool            // that this member was removed
	heard   map[uint64]bool // have sent: whoever they are, they can be answered
	since   map[uint64]time.Time
	started bool
	closed  bool
	links   sync.WaitGroup
}

// Join makes a member's end of the network, in the place of an earlier one.
func (n *Net) Join(id uint64, inbox peer.Inbox, images peer.Images, databases peer.Databases) *Node {
	ctx, stop := context.WithCancel(context.Background())
	node := &Node{
		net: n, id: id, inbox: inbox, images: images, databases: databases, stop: stop, ended: ctx,
		from: map[uint64]*link{}, known: map[uint64]bool{}, barred: map[uint64]bool{}, heard: map[uint64]bool{},
		since: map[uint64]time.Time{},
	}
	n.mu.Lock()
	n.nodes[id] = node
	delete(n.dead, id)
	n.mu.Unlock()
	return node
}

// Run delivers what is sent to the member until ctx ends or Close.
func (n *Node) Run(ctx context.Context) error {
	n.net.mu.Lock()
	n.started = true
	for _, l := range n.from {
		n.deliverFrom(l)
	}
	n.net.mu.Unlock()
	var err error
	select {
	case <-ctx.Done():
		err = ctx.Err()
	case <-n.ended.Done():
		err = mailbox.ErrClosed
	}
	n.Close()
	n.links.Wait()
	return err
}

// Close ends the deliveries.
func (n *Node) Close() {
	n.net.mu.Lock()
	n.closed = true
	n.net.mu.Unlock()
	n.stop()
}

// SetMembership replaces who is known: messages to others are refused, unless they have sent something.
func (n *Node) SetMembership(m peer.Membership) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	clear(n.known)
	for _, x := range m.Members {
		n.known[x.ID] = true
	}
	for _, id := range m.Removed {
		n.barred[id] = true
	}
}

// Mailboxes are none: the ways of the Net are its own, and bounded by New's limit.
func (n *Node) Mailboxes() []mailbox.Metered { return nil }

// ActiveSince is since when messages pass in both directions.
func (n *Node) ActiveSince(id uint64) time.Time {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	other := n.net.nodes[id]
	up := other != nil && other.started && !other.closed && !n.net.dead[id] && n.known[id] &&
		!n.net.cut[[2]uint64{id, n.id}] && !n.net.cut[[2]uint64{n.id, id}]
	if !up {
		delete(n.since, id)
		return time.Time{}
	}
	if n.since[id].IsZero() {
		n.since[id] = time.Now()
	}
	return n.since[id]
}

// Sluice says that every member of this network is one.
func (n *Node) Sluice(uint64) bool { return true }

// HonoursTerms reports that every member of this network honours the term of a proposal.
func (n *Node) HonoursTerms(uint64) bool { return true }

// Answer sets what answers the calls of other members. Before Run.
func (n *Node) Answer(answers map[string]func(question []byte) ([]byte, error)) *Node {
	n.answers = answers
	return n
}

// errUnanswered is a call that nobody answers.
var errUnanswered = errors.New("simnet: peer is unreachable")

// Call puts a question to another member, on the caller's goroutine; a way that is cut loses calls as well.
func (n *Node) Call(ctx context.Context, to uint64, name string, question []byte) ([]byte, error) {
	net := n.net
	net.mu.Lock()
	dest := net.nodes[to]
	lost := dest == nil || !dest.started || dest.closed || net.dead[to] || net.cut[[2]uint64{n.id, to}] ||
		net.cut[[2]uint64{to, n.id}]
	net.mu.Unlock()
	if lost {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	answer := dest.answers[name]
	if answer == nil {
		return nil, errUnanswered
	}
	return answer(question)
}

// Send puts messages on their way, or loses them; what finds no room is refused.
func (n *Node) Send(to uint64, msgs []*raftpb.Message) (refused []*raftpb.Message) {
	net := n.net
	net.mu.Lock()
	defer net.mu.Unlock()
	dest := net.nodes[to]
	if !n.known[to] && !n.heard[to] || dest == nil || dest.closed || net.dead[to] {
		return msgs
	}
	if dest.barred[n.id] && !n.told && !net.cut[[2]uint64{n.id, to}] && !net.cut[[2]uint64{to, n.id}] {
		n.told = true
		n.report(item{removed: true, to: to}, 0)
	}
	dest.heard[n.id] = true
	l := dest.from[n.id]
	if l == nil {
		l = newLink(dest)
		dest.from[n.id] = l
		if dest.started {
			dest.deliverFrom(l)
		}
	}
	for i, m := range msgs {
		if l.full(net.queueMax) {
			return msgs[i:]
		}
		if net.cut[[2]uint64{n.id, to}] {
			if m.GetType() == raftpb.MsgSnap {
				n.report(item{snapshot: peer.SnapshotFailed, to: to}, transferFails)
			}
			continue
		}
		l.put(n.item(m))
	}
	return nil
}

// item encodes m and draws how long it takes. mu is held.
func (n *Node) item(m *raftpb.Message) item {
	net := n.net
	data, err := proto.Marshal(m)
	if err != nil {
		panic(fmt.Sprintf("simnet: encode %s: %v", m.GetType(), err))
	}
	delay := net.faults.DelayMin
	if more := net.faults.DelayMax - net.faults.DelayMin; more > 0 {
		delay += time.Duration(net.random.Int64N(int64(more)))
	}
	it := item{data: data, due: time.Now().Add(delay)}
	if m.GetType() == raftpb.MsgSnap {
		it.snapFrom = n
	}
	return it
}

// report tells the node itself, after a while, what the real network finds out by its answers. mu is held.
func (n *Node) report(it item, after time.Duration) {
	l := n.from[n.id]
	if l == nil {
		l = newLink(n)
		n.from[n.id] = l
		if n.started {
			n.deliverFrom(l)
		}
	}
	it.due = time.Now().Add(after)
	l.put(it)
}

// transferFails is after how long a transfer over a cut way fails.
const transferFails = 5 * time.Second

// transfer carries the database of a snapshot, then the message.
func (n *Node) transfer(ctx context.Context, from *Node, m *raftpb.Message) peer.SnapshotStatus {
	image, ok := from.images.Image(m.GetSnapshot().GetMetadata().GetIndex())
	if !ok {
		return peer.SnapshotFailed
	}
	read, write := io.Pipe()
	var copying sync.WaitGroup
	copying.Go(func() {
		_, err := image.WriteTo(write)
		// At once: the receiver's disk may be slow, and until then a sender that has died keeps its database locked.
		image.Close()
		write.CloseWithError(err)
	})
	size, err := n.databases.SaveDB(m.GetSnapshot().GetMetadata().GetIndex(), read)
	read.CloseWithError(io.ErrClosedPipe)
	copying.Wait()
	if err != nil || size != image.Size() {
		return peer.SnapshotFailed
	}
	if n.inbox.Receive(ctx, peer.Input{Messages: []*raftpb.Message{m}}) != nil {
		return peer.SnapshotFailed
	}
	return peer.SnapshotDelivered
}
