package writebudget

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"

	"sluice/server/conn/clientconn"
)

// accounts bounds the responses of each connection, from their reservation until they are sent. The shared budget
// cannot: it stops counting the responses of a slow client, so that others can go on.
type accounts struct {
	mu     sync.Mutex // guards byConn, and the counters of accounts and charges
	byConn map[*clientconn.Conn]*account
}

type account struct {
	bytes            *semaphore.Weighted
	charges, sending int
}

// charge is one write's use of its connection's account. A nil charge has no limit.
type charge struct {
	all     *accounts
	conn    *clientconn.Conn
	account *account
	bytes   int64

	acquired, sending, closed bool
}

// open starts a charge of n bytes, which the caller must close. It returns nil for grpc-go, which does not report that
// it has dropped the response of a cancelled call.
func (a *accounts) open(caller clientconn.Caller, n, bytesMax int64) *charge {
	if caller.Conn == nil || !caller.Native {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	own := a.byConn[caller.Conn]
	if own == nil {
		if a.byConn == nil {
			a.byConn = make(map[*clientconn.Conn]*account)
		}
		own = &account{bytes: semaphore.NewWeighted(bytesMax)}
		a.byConn[caller.Conn] = own
	}
	own.charges++
	return &charge{all: a, conn: caller.Conn, account: own, bytes: min(n, bytesMax)}
}

// acquire waits for room in the account, and calls beginWait if there is none at first.
func (c *charge) acquire(ctx context.Context, beginWait func() (end func())) error {
	if c == nil {
		return nil
	}
	if !c.account.bytes.TryAcquire(c.bytes) {
		defer beginWait()()
		if err := c.account.bytes.Acquire(ctx, c.bytes); err != nil {
			return err
		}
	}
	c.acquired = true
	return nil
}

// beginSending notes that the response now depends only on its client. The connection may have closed by then.
func (c *charge) beginSending() {
	if c == nil {
		return
	}
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	c.sending = !c.closed
	if c.sending {
		c.account.sending++
	}
}

// clientIsReading reports whether a response on the same connection is being sent.
func (c *charge) clientIsReading() bool {
	if c == nil {
		return false
	}
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	return c.account.sending > 0
}

func (c *charge) close() {
	if c == nil {
		return
	}
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	c.closed = true
	if c.acquired {
		c.account.bytes.Release(c.bytes)
	}
	if c.sending {
		c.account.sending--
	}
	c.account.charges--
	if c.account.charges == 0 {
		delete(c.all.byConn, c.conn)
	}
}
