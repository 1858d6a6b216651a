package faults

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/load/loop"
)

const (
	callTimeout     = 5 * time.Second
	leaseTTLSeconds = 10
	// saturatingCallsMax is the concurrency of a saturating load, and the default of `sluice bench`.
	saturatingCallsMax = 64

	putPrefix = "put/"
	readKey   = "read"
)

// call is one put or read. Its latency counts from when it was due.
type call struct {
	key        string // empty for a read
	due, ended time.Time
	failed     bool
}

// client sends its share of the load, and records what happens.
type client struct {
	*clientv3.Client
	name    string
	path    path
	members []*member
	share   float64
	cluster *cluster
	lease   clientv3.LeaseID
	abandon context.CancelFunc // fails the calls in flight

	watched     atomic.Int64 // revision of the last event
	watchFaults atomic.Int64 // events that were out of sequence

	mu                sync.Mutex // guards the fields below
	calls             []call
	lastPut, lastRead time.Time // when the latest successful ones were due
}

// newClients connects the clients of a load. The one with all endpoints sends two fifths of it.
func newClients(c *cluster, l load, faulty *member) (clients []*client) {
	if l.saturating {
		clients = []*client{{name: "leader", path: viaFaulty, members: c.members[:1], share: 1}}
	} else {
		pinned := 0.6 / float64(len(c.members))
		clients = []*client{
			{name: "all", path: viaAll, members: c.members, share: 0.4},
			{name: faulty.Name, path: viaFaulty, members: []*member{faulty}, share: pinned},
		}
		for _, m := range c.peers(faulty) {
			clients = append(clients, &client{name: m.Name, path: viaHealthy, members: []*member{m}, share: pinned})
		}
	}
	for _, each := range clients {
		each.cluster, each.Client = c, c.connect(each.members)
	}
	return clients
}

// subscribe starts a watch of all puts and the renewals of a lease, until the run ends. It precedes the puts.
func (c *client) subscribe() {
	c.cluster.Retry("grant a lease", func(ctx context.Context) error {
		granted, err := c.Grant(ctx, leaseTTLSeconds)
		if err == nil {
			c.lease = granted.ID
			c.watched.Store(granted.Revision)
		}
		return err
	})
	renewals, err := c.KeepAlive(c.cluster, c.lease)
	c.cluster.Check(err)
	c.cluster.Go(func() {
		for range renewals { // the lease is checked after the run
		}
	})
	c.cluster.Go(c.watch)
}

// watch follows the puts until the run ends. As an application does, it resumes a watch that has ended with an error,
// such as a learner's refusal.
func (c *client) watch() {
	for {
		for response := range c.Watch(c.cluster, putPrefix, clientv3.WithPrefix(), clientv3.WithRev(c.watched.Load()+1)) {
			for _, event := range response.Events {
				// Only the puts create revisions, so the events' revisions are consecutive.
				if c.watched.Swap(event.Kv.ModRevision) != event.Kv.ModRevision-1 {
					c.watchFaults.Add(1)
				}
			}
		}
		c.cluster.Sleep(100 * time.Millisecond)
	}
}

// send starts the client's puts and reads, the first of them at the given time. New calls start until sending ends,
// and those in flight go on until ctx does.
func (c *client) send(ctx, sending context.Context, l load, first time.Time, inFlight *sync.WaitGroup) {
	ctx, c.abandon = context.WithCancel(ctx)
	value := strings.Repeat("v", l.valueBytes)
	run := func(perSecond, clients int, op func(n int) clientv3.Op) {
		plan := loop.Plan{
			Rate: c.share * float64(perSecond), Start: first, InFlight: clients, Done: sending.Done(), Tolerant: true,
		}
		_ = plan.Run(ctx, func(ctx context.Context, call loop.Call) error { // it fails only if ctx ends
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			response, err := c.Do(ctx, op(call.N))
			if put := response.Put(); put != nil {
				c.cluster.terms.observe(put.Header.RaftTerm, time.Now())
			}
			return err
		}, func(o loop.Outcome) { c.record(o, op(o.N)) })
	}
	put := func(n int) clientv3.Op { return clientv3.OpPut(fmt.Sprintf("%s%s/%d", putPrefix, c.name, n), value) }
	if l.saturating {
		inFlight.Go(func() { run(l.putsPerSecond, saturatingCallsMax, put) })
		return
	}
	inFlight.Go(func() { run(l.putsPerSecond, 0, put) })
	inFlight.Go(func() { run(l.readsPerSecond, 0, func(int) clientv3.Op { return clientv3.OpGet(readKey) }) })
}

func (c *client) record(o loop.Outcome, op clientv3.Op) {
	c.mu.Lock()
	defer c.mu.Unlock()
	record, last := call{due: o.Due, ended: o.Ended, failed: o.Err != nil}, &c.lastRead
	if op.IsPut() {
		record.key, last = string(op.KeyBytes()), &c.lastPut
	}
	c.calls = append(c.calls, record)
	if o.Err == nil && o.Due.After(*last) {
		*last = o.Due
	}
}

// servedSince reports whether a put and a read that were due after t have succeeded.
func (c *client) servedSince(t time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastPut.After(t) && c.lastRead.After(t)
}

// stranded reports whether all of the client's members are gone.
func (c *client) stranded() bool {
	return !slices.ContainsFunc(c.members, func(m *member) bool { return !m.gone() })
}
