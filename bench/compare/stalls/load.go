package main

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

// cadences has the time of the first call of each kind, and the interval between its calls.
var cadences = [...]struct{ first, interval time.Duration }{
	put:     {0, 10 * time.Millisecond},
	read:    {5 * time.Millisecond, 10 * time.Millisecond},
	renewal: {2 * time.Millisecond, time.Second / 30},
}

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
	var calls sync.WaitGroup
	for k, cadence := range cadences {
		calls.Go(func() {
			for n, due := 0, cadence.first; due < length; n, due = n+1, due+cadence.interval {
				if !sleep.For(ctx, time.Until(l.began.Add(due))) {
					return
				}
				calls.Go(func() { l.call(ctx, kind(k), n, due) })
			}
		})
	}
	calls.Wait()
	for { // a member may still refuse calls after a long stall
		_, err := l.clients[0].Put(ctx, l.prefix, "")
		if err == nil || !sleep.For(ctx, 100*time.Millisecond) {
			return err
		}
	}
}

// call makes the nth call of a kind. A put's value starts with its due time, for the watchers.
func (l *load) call(ctx context.Context, k kind, n int, due time.Duration) {
	role, key := n%memberCount, fmt.Sprint(l.prefix, n%keys)
	client := l.clients[role]
	var err error
	switch k {
	case put:
		value := make([]byte, valueBytes)
		binary.BigEndian.PutUint64(value, uint64(due))
		_, err = client.Put(ctx, key, string(value))
	case read:
		_, err = client.Get(ctx, key)
	case renewal:
		_, err = client.KeepAliveOnce(ctx, client.lease)
	}
	l.record(sample{kind: k, role: role, due: due, failed: err != nil})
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
				l.record(sample{kind: event, role: role, due: time.Duration(binary.BigEndian.Uint64(e.Kv.Value))})
			}
		}
	}
}

func (l *load) record(s sample) {
	s.took = time.Since(l.began) - s.due
	l.mu.Lock()
	defer l.mu.Unlock()
	l.samples = append(l.samples, s)
}
