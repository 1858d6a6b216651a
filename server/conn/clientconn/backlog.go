package clientconn

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"
)

const (
	// http1WaitMax bounds the wait for net/http's reader, which stops at a pipelined request.
	http1WaitMax = time.Second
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

// CatchUp returns an error if the call of ctx has ended or its connection is closed. It first waits, within the bounds
// above, until the server has handled what this machine has received on that connection. A paused or starved process
// could otherwise act on a request before it reads the cancellation. It waits only for TCP connections, on Linux.
func CatchUp(ctx context.Context) error {
	client, ok := sourceOf(ctx)
	if !ok {
		return context.Canceled
	}
	ctx = client.ctx
	c, waiting := FromContext(ctx), ctx
	if c == nil {
		return ctx.Err()
	}
	if client.http1 {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, http1WaitMax)
		defer cancel()
	}
	for range catchUpRoundsMax {
		target, closed := receivedBytes(c.Conn)
		if closed {
			return cmp.Or(ctx.Err(), context.Canceled)
		}
		if c.backlog.handled.Load() >= target || waiting.Err() != nil {
			break
		}
		c.backlog.await(waiting, target)
	}
	return ctx.Err()
}

// await returns when the reader has handled target bytes, or ctx has ended.
func (b *backlog) await(ctx context.Context, target int64) {
	for changed := b.nextChange(); b.handled.Load() < target; changed = b.nextChange() {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
