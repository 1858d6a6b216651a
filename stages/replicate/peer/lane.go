package peer

import (
	"context"
	"errors"
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/mailbox"
	"sluice/stages/wire"
)

// batch is what one Send brought for one lane, or several when they joined.
type batch struct {
	msgs  []*raftpb.Message
	bytes int
}

// lane is the queue of one kind of messages to one peer. Send puts batches in, the lane's goroutine takes them
// out. When it is full, it lets a batch join the last one that waits, within joinedMax
// and joinedBytes: its capacity then bounds how many writes wait, and a small one loses no message that a large
// one would keep.
type lane struct {
	box *mailbox.Mailbox[*batch]

	mu   sync.Mutex // guards last and what it holds, until the lane's goroutine has taken it
	last *batch     // the one that waits at the end, nil: none does
}

func newLane(name string, capacity int, bytesMax int64) *lane {
	return &lane{
		box: mailbox.NewSized(mailbox.Config{Name: name, Capacity: capacity, BytesMax: bytesMax},
			func(b *batch) int { return b.bytes }),
	}
}

// messageBytes is what a message that waits takes in memory, about.
func messageBytes(m *raftpb.Message) int {
	n := 200 + len(m.GetContext())
	for _, e := range m.GetEntries() {
		n += wire.EntrySize(e) + 50
	}
	return n
}

// send queues msgs, all or none.
func (l *lane) send(msgs []*raftpb.Message) (ok bool) {
	b := &batch{msgs: msgs}
	for _, m := range msgs {
		b.bytes += messageBytes(m)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	box := l.box.Sender(mailbox.Refuse)
	var err error
	if l.last != nil && len(l.last.msgs)+len(msgs) <= joinedMax && l.last.bytes+b.bytes <= joinedBytes {
		if err = box.TrySend(b); errors.Is(err, mailbox.ErrFull) { // a batch that joins is not rejected
			l.last.msgs = append(l.last.msgs, msgs...)
			l.last.bytes += b.bytes
			return true
		}
	} else {
		err = box.Send(context.Background(), b) // Refuse never waits
	}
	if err == nil {
		l.last = b
	}
	return err == nil
}

// take appends the messages of all batches that wait to dst, in order.
func (l *lane) take(dst []*raftpb.Message, batches []*batch) ([]*raftpb.Message, []*batch, error) {
	batches, err := l.box.Receiver().TryReceive(batches[:0])
	l.mu.Lock()
	for _, b := range batches {
		if b == l.last {
			l.last = nil
		}
		dst = append(dst, b.msgs...)
	}
	l.mu.Unlock()
	clear(batches)
	return dst, batches, err
}
