package trial

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"sluice/internal/sleep"
	"sluice/tests/outage/internal/schedule"
)

const (
	bulkPrefix     = "bulk/"
	bulkValues     = 64
	bulkValueBytes = 256 << 10

	slowBytesPerSecond = 256 << 10
	stalledAfterBytes  = 128 << 10

	// The rounds write half as much again as the quota, of which a tenth is ever live.
	quotaBytes          = 12 << 20
	rewrittenPrefix     = "rewritten/"
	rewrittenValues     = 5
	rewrittenValueBytes = 200 << 10
	rewriteRounds       = 18

	// heavyTimeout is the deadline of a large request.
	heavyTimeout = 10 * time.Second
)

// startSlowClients has a client list and watch the bulk data over a slow or stalled connection to each voter among the
// targets. A second client then lists the same data over a good connection.
func (t *trial) startSlowClients(ctx context.Context, f *fault) error {
	slowCtx, cancel := context.WithCancel(ctx)
	f.lift = func() error { cancel(); return nil }
	dial := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
		return &slowConn{Conn: conn, ctx: slowCtx, stalls: f.Fault == schedule.ClientStalled}, err
	})
	for _, m := range f.members[:min(len(f.members), voters)] {
		slow, err := t.connect(m.Client, dial)
		if err != nil {
			return err
		}
		t.background.Go(func() {
			slow.Watch(slowCtx, writtenKey)
			for sleep.For(slowCtx, period/4) {
				_, _ = slow.Get(slowCtx, bulkPrefix, clientv3.WithPrefix()) // this client is the fault
			}
		})
		p := t.newProbe("list", m, false)
		for _, wait := range []time.Duration{time.Second, 2 * time.Second} {
			t.work.Go(func() {
				sleep.For(ctx, wait)
				t.request(ctx, p, max(t.timeout, heavyTimeout), func(ctx context.Context) error {
					_, err := m.client.Get(ctx, bulkPrefix, clientv3.WithPrefix())
					return err
				})
			})
		}
	}
	return nil
}

// slowConn reads at a low rate until ctx ends, or stops reading after the start of a large response.
type slowConn struct {
	net.Conn
	ctx       context.Context
	stalls    bool
	readBytes int
}

func (c *slowConn) Read(p []byte) (int, error) {
	if c.stalls && c.readBytes >= stalledAfterBytes {
		<-c.ctx.Done()
	}
	n, err := c.Conn.Read(p)
	c.readBytes += n
	if !sleep.For(c.ctx, time.Duration(n)*time.Second/slowBytesPerSecond) {
		return 0, net.ErrClosed
	}
	return n, err
}

// startBurst sends many small puts at once and then a few large ones, spread over the voters among the members.
// Meanwhile the disks are slow, so that a burst's requests are in flight together.
func (t *trial) startBurst(ctx context.Context, members []*member) error {
	b := &burster{trial: t}
	dial := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
		return gatedConn{conn, &b.gate}, err
	})
	var large, small []*probe
	for _, m := range members[:min(len(members), voters)] {
		client, err := t.connect(m.Client, dial)
		if err != nil {
			return err
		}
		b.clients = append(b.clients, client)
		large = append(large, t.newProbe("large burst", m, false))
		small = append(small, t.newProbe("small burst", m, false))
	}
	t.work.Go(func() {
		b.send(ctx, small, smallBurst)
		b.send(ctx, large, largeBurst)
	})
	return nil
}

// burst is a number of puts, and the sync delay under which they arrive.
type burst struct {
	count, valueBytes int
	syncDelay         time.Duration
}

// etcd syncs once for each large put, so those get a shorter delay.
var (
	largeBurst = burst{24, 1 << 20, 100 * time.Millisecond}
	smallBurst = burst{2500, 256, 400 * time.Millisecond}
)

// burster queues requests behind a gate, so that they leave together even if the client is short of CPU time.
type burster struct {
	trial   *trial
	clients []*clientv3.Client
	gate    sync.RWMutex
}

// send makes the puts. It needs one probe for each client.
func (b *burster) send(ctx context.Context, probes []*probe, shape burst) {
	for _, client := range b.clients {
		connecting, cancel := context.WithTimeout(ctx, time.Second)
		_, _ = client.Get(connecting, writtenKey, clientv3.WithSerializable()) // the member may be down
		cancel()
	}
	value := strings.Repeat("b", shape.valueBytes)
	var started, puts sync.WaitGroup
	started.Add(shape.count)
	b.gate.Lock()
	for i := range shape.count {
		p, client := probes[i%len(probes)], b.clients[i%len(probes)]
		puts.Go(func() {
			b.trial.request(ctx, p, max(b.trial.timeout, heavyTimeout), func(ctx context.Context) error {
				started.Done()
				_, err := client.Put(ctx, fmt.Sprint(p.kind, "/", i), value)
				return err
			})
		})
	}
	started.Wait()
	sleep.For(ctx, period)
	for _, m := range b.trial.members {
		m.delaySyncs(shape.syncDelay)
		defer m.delaySyncs(-shape.syncDelay)
	}
	b.gate.Unlock()
	puts.Wait()
}

type gatedConn struct {
	net.Conn
	gate *sync.RWMutex
}

func (c gatedConn) Write(p []byte) (int, error) {
	c.gate.RLock()
	conn := c.Conn
	c.gate.RUnlock() // before the write, which may block
	return conn.Write(p)
}

// startRewriting overwrites the same keys in rounds and compacts after each, so a database that reuses its pages stays
// small. It gives up if another fault makes the rounds slow.
func (t *trial) startRewriting(ctx context.Context, m *member) {
	p := t.newProbe("rewrite", m, false)
	value := strings.Repeat("r", rewrittenValueBytes)
	puts := make([]clientv3.Op, rewrittenValues)
	for i := range puts {
		puts[i] = clientv3.OpPut(fmt.Sprint(rewrittenPrefix, i), value)
	}
	round := func(ctx context.Context) error {
		response, err := m.client.Txn(ctx).Then(puts...).Commit()
		if err == nil {
			_, err = m.client.Compact(ctx, response.Header.Revision, clientv3.WithCompactPhysical())
		}
		return err
	}
	t.work.Go(func() {
		deadline := time.Now().Add(t.recoveryTimeout)
		for i := 0; i < rewriteRounds && time.Now().Before(deadline) && sleep.For(ctx, period/2); i++ {
			t.request(ctx, p, max(t.timeout, heavyTimeout), round)
		}
	})
}

// growDatabase writes more than the database's free pages hold. They would absorb the steady load for a whole run.
func (t *trial) growDatabase(ctx context.Context) {
	t.work.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, t.timeout)
		defer cancel()
		_, _ = t.members[voters-1].client.Put(ctx, "growth", strings.Repeat("g", 1<<20)) // may fail on a full volume
	})
}
