package transport

import (
	"context"
	"fmt"
	"net"

	"sluice/server/conn/clientconn"
)

// errListenerClosed is returned by Accept after Close. grpc-go and net/http check for net.ErrClosed.
var errListenerClosed = fmt.Errorf("rpc: %w", net.ErrClosed)

// connQueue is a net.Listener that passes already accepted connections to a server.
type connQueue struct {
	addr  net.Addr
	conns chan net.Conn
	done  chan struct{}
}

func newConnQueue(addr net.Addr) *connQueue {
	return &connQueue{addr: addr, conns: make(chan net.Conn), done: make(chan struct{})}
}

// push waits until the server accepts c. If the queue is closed, it closes c and returns false.
func (q *connQueue) push(c net.Conn) bool {
	select {
	case q.conns <- c:
		return true
	case <-q.done:
		_ = c.Close()
		return false
	}
}

// Accept waits for the next connection.
func (q *connQueue) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	case <-q.done:
		return nil, errListenerClosed
	}
}

// Close unblocks Accept. Only the server that owns the queue calls it.
func (q *connQueue) Close() error {
	select {
	case <-q.done:
	default:
		close(q.done)
	}
	return nil
}

// Addr is the address of the listener that accepted the connections.
func (q *connQueue) Addr() net.Addr { return q.addr }

// dial opens an in-process connection to the queue's server.
func (q *connQueue) dial(ctx context.Context) (net.Conn, error) {
	client, server := clientconn.Pipe()
	select {
	case q.conns <- server:
		return client, nil
	case <-q.done:
		return nil, errListenerClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
