package stalls

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/load/loop"
	"sluice/internal/sleep"
)

const (
	valueBytes = 1500
	keys       = 1000
	// recoveryMax is how long the calls and events of a turn may outlast it.
	recoveryMax = time.Minute
)

// kind is what a sample measures.
type kind int

const (
	put kind = iota
	read
	renewal
	event
)

var kindNames = [...]string{put: "put", read: "read", renewal: "renewal", event: "watch delay"}

// cadences has the time of the first call of each kind, and its calls per second.
var cadences = [...]struct {
	first time.Duration
	rate  float64
}{put: {0, 100}, read: {5 * time.Millisecond, 100}, renewal: {2 * time.Millisecond, 30}}

// sample is one call, or one event at one watcher.
type sample struct {
	kind      kind
	role      int           // of the member that served it
	due, took time.Duration // due counts from the start of the turn
	failed    bool
}

// turn is the outcome of one schedule on one cluster.
type turn struct {
	samples   []sample
	newLeader bool
}

// load is a running turn.
type load struct {
	prefix  string // of its keys, so that a late put is not taken for one of the next turn
	clients []client
	began   time.Time

	mu      sync.Mutex // guards samples, which every call and watcher appends to
	samples []sample
}

func (c *cluster) runTurn(ctx context.Context, s schedule) (turn, error) {
	ctx, cancel := context.WithTimeout(ctx, s.length+recoveryMax)
	defer cancel()
	leader, err := c.leader(ctx)
	if err != nil {
		return turn{}, err
	}
	c.turns++
	l := &load{prefix: fmt.Sprintf("stalls/%d/", c.turns)}
	var watches []clientv3.WatchChan
	for role := range memberCount {
		client := c.clients[(leader+role)%memberCount]
		watch := client.Watch(ctx, l.prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		if created := <-watch; !created.Created {
			return turn{}, errors.Join(errors.New("a watch was not created"), created.Err(), ctx.Err())
		}
		l.clients, watches = append(l.clients, client), append(watches, watch)
	}
	l.began = time.Now()
	jobs := []func(context.Context) error{
		func(ctx context.Context) error { return c.stall(ctx, l.began, leader, s.stalls) },
		func(ctx context.Context) error { return l.send(ctx, s.length) },
	}
	for role, watch := range watches {
		jobs = append(jobs, func(ctx context.Context) error { return l.watch(ctx, role, watch) })
	}
	err = loop.Parallel(ctx, len(jobs), len(jobs), func(ctx context.Context, i int) error { return jobs[i](ctx) })
	if err != nil {
		return turn{}, err
	}
	after, err := c.leader(ctx)
	return turn{l.samples, after != leader}, err
}

// send makes the calls of a turn, and then writes the key that ends the watchers.
func (l *load) send(ctx context.Context, length time.Duration) error {
	err := loop.Parallel(ctx, len(cadences), len(cadences), func(ctx context.Context, i int) error {
		k := kind(i)
		plan := loop.Plan{
			Rate: cadences[k].rate, Start: l.began.Add(cadences[k].first), Until: l.began.Add(length), Tolerant: true,
		}
		return plan.Run(ctx, func(ctx context.Context, c loop.Call) error { return l.call(ctx, k, c) }, func(o loop.Outcome) {
			l.record(sample{kind: k, role: o.N % memberCount, due: o.Due.Sub(l.began), took: o.Latency(), failed: o.Err != nil})
		})
	})
	if err != nil {
		return err
	}
	for { // a member may still refuse calls after a long stall
		_, err := l.clients[0].Put(ctx, l.prefix, "")
		if err == nil || !sleep.For(ctx, 100*time.Millisecond) {
			return err
		}
	}
}

// call makes a call of a kind. A put's value starts with its due time, for the watchers.
func (l *load) call(ctx context.Context, k kind, c loop.Call) (err error) {
	client, key := l.clients[c.N%memberCount], fmt.Sprint(l.prefix, c.N%keys)
	switch k {
	case put:
		value := make([]byte, valueBytes)
		binary.BigEndian.PutUint64(value, uint64(c.Due.Sub(l.began)))
		_, err = client.Put(ctx, key, string(value))
	case read:
		_, err = client.Get(ctx, key)
	case renewal:
		_, err = client.KeepAliveOnce(ctx, client.lease)
	}
	return err
}

// watch records the events at one member, until the one that ends the turn.
func (l *load) watch(ctx context.Context, role int, responses clientv3.WatchChan) error {
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case response, open := <-responses:
			if err := response.Err(); err != nil || !open {
				return errors.Join(errors.New("a watch ended early"), err, ctx.Err())
			}
			for _, e := range response.Events {
				if string(e.Kv.Key) == l.prefix {
					return nil
				}
				due := time.Duration(binary.BigEndian.Uint64(e.Kv.Value))
				l.record(sample{kind: event, role: role, due: due, took: time.Since(l.began) - due})
			}
		}
	}
}

func (l *load) record(s sample) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.samples = append(l.samples, s)
}
