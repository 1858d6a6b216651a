package clientconn

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	// readerPauseMax bounds the wait for a reader that has stopped on purpose, as net/http's does for a pipelined request.
	readerPauseMax = time.Second
	// catchUpRoundsMax bounds the wait on a connection that is never idle. One round is not enough, because a full
	// socket keeps the rest of the backlog at the sender.
	catchUpRoundsMax = 16
)

// backlog tracks how much of a connection's input its server has handled.
type backlog struct {
	read    int64                         // bytes taken from the socket; owned by the reader
	handled atomic.Int64                  // the value of read when the reader last asked for more
	changed atomic.Pointer[chan struct{}] // set by a waiting handler, closed and cleared by the reader
}

// advance records that the reader has handled all that it has read.
func (b *backlog) advance() {
	b.handled.Store(b.read)
	if b.changed.Load() != nil {
		close(*b.changed.Swap(nil))
	}
}

// nextChange returns a channel that the next advance closes.
func (b *backlog) nextChange() <-chan struct{} {
	for {
		if changed := b.changed.Load(); changed != nil {
			return *changed
		}
		b.changed.CompareAndSwap(nil, new(make(chan struct{})))
	}
}

// CatchUp waits until the server has handled all that this machine has received on the connection of ctx, and then
// returns ctx.Err. A process that was paused or starved finds requests in its sockets that were cancelled long ago, and
// can otherwise act on one before it reads the cancellation. It waits only for TCP connections, on Linux.
func CatchUp(ctx context.Context) error {
	ctx, err := origin(ctx)
	if err != nil {
		return err
	}
	c := FromContext(ctx)
	if c == nil {
		return ctx.Err()
	}
	for range catchUpRoundsMax {
		target := receivedBytes(c.Conn)
		if c.backlog.handled.Load() >= target || !c.backlog.await(ctx, target) {
			break
		}
	}
	return ctx.Err()
}

// await reports whether the reader has handled target bytes. It gives up if ctx ends or the reader stops.
func (b *backlog) await(ctx context.Context, target int64) bool {
	for {
		changed := b.nextChange()
		if b.handled.Load() >= target {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		case <-time.After(readerPauseMax):
			return false
		}
	}
}
