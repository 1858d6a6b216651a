package connlimit

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/semaphore"

	"sluice/server/conn/socket"
)

// warningInterval is the shortest time between two warnings about one limit.
const warningInterval = time.Minute

// Limit bounds the open connections of a group of listeners. Unlike netutil.LimitListener it can be shared, and its
// connections keep the methods that vectored writes and half-closing need.
type Limit struct {
	kind  string
	max   int64
	slots *semaphore.Weighted
	log   *zap.Logger

	open, delayed atomic.Int64 // written by Accept and Close, read by Collect
	idle          idleConns
	warned        atomic.Pointer[time.Time] // nil before the first warning
}

// New returns a limit of n connections. kind names the listeners in the log and in metrics.
func New(kind string, n int64, log *zap.Logger) *Limit {
	log = log.With(zap.String("listener", kind), zap.Int64("limit", n))
	return &Limit{kind: kind, max: n, slots: semaphore.NewWeighted(n), log: log}
}

// warn logs that the limit is reached, at most once in warningInterval. A zap sampler would take 448 KiB for that.
func (l *Limit) warn(now time.Time) {
	last := l.warned.Load()
	if (last == nil || now.Sub(*last) >= warningInterval) && l.warned.CompareAndSwap(last, &now) {
		l.log.Warn("connection limit reached; new connections wait; raise the open file limit (ulimit -n)")
	}
}

// Wrap returns a listener whose Accept waits while the limit is reached. It holds one connection while it waits.
func (l *Limit) Wrap(inner net.Listener) net.Listener {
	closed, cancel := context.WithCancel(context.Background())
	return &listener{Listener: inner, limit: l, closed: closed, cancel: cancel}
}

type listener struct {
	net.Listener
	limit  *Limit
	closed context.Context // done after Close
	cancel context.CancelFunc
}

// Accept takes a slot only after a connection has arrived, so that an idle listener holds none.
func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	slots := l.limit.slots
	if !slots.TryAcquire(1) {
		l.limit.delayed.Add(1)
		if l.limit.busy() >= l.limit.max {
			l.limit.warn(time.Now())
		}
		done := l.limit.idle.demand()
		err := slots.Acquire(l.closed, 1)
		done()
		if err != nil {
			_ = c.Close()
			return nil, net.ErrClosed
		}
	}
	l.limit.open.Add(1)
	release := sync.OnceFunc(func() {
		l.limit.open.Add(-1)
		slots.Release(1)
	})
	switch c := c.(type) {
	case *net.TCPConn:
		return &tcpConn{socket.New(c), release}, nil
	case *net.UnixConn:
		return &unixConn{c, release}, nil
	}
	return &otherConn{c.(lingerConn), release}, nil
}

func (l *listener) Close() error {
	l.cancel()
	return l.Listener.Close()
}

type tcpConn struct {
	*socket.Conn
	release func()
}

func (c *tcpConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

type unixConn struct {
	*net.UnixConn
	release func()
}

func (c *unixConn) Close() error {
	defer c.release()
	return c.UnixConn.Close()
}

// lingerConn is what the peer transport needs of a TCP connection that has no file descriptor.
type lingerConn interface {
	net.Conn
	SetLinger(seconds int) error
}

type otherConn struct {
	lingerConn
	release func()
}

func (c *otherConn) Close() error {
	defer c.release()
	return c.lingerConn.Close()
}
