package faults

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/launch/machine"
	"sluice/internal/sleep"
)

const (
	warmUp = time.Second
	// recoveryMax is how long the clients may take to be served again after the fault, and their watches to catch up.
	recoveryMax = 30 * time.Second
)

// setup describes one run.
type setup struct {
	row       Row
	side      Side
	program   string
	members   int
	host      machine.Host
	dir, logs string
}

// run is one row on one cluster.
type run struct {
	cluster
	row     Row
	clients []*client
	result  Result
}

// measure carries out a run.
func measure(ctx context.Context, s setup) (result Result, err error) {
	r := &run{row: s.row, result: Result{runs: 1}}
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer func() {
		cancel()
		background.Wait()
		err = errors.Join(err, r.close())
	}()
	err = r.start(ctx, s)
	if err != nil {
		return result, err
	}
	background.Go(func() { r.monitor(ctx) })
	r.clients, err = newClients(&r.cluster, s.row.load, r.members[s.row.target])
	if err != nil {
		return result, err
	}
	for _, c := range r.subscribers() {
		err = c.subscribe(ctx, &background)
		if err != nil {
			return result, err
		}
	}
	w, err := r.strike(ctx)
	if err != nil {
		return result, err
	}
	for _, c := range r.clients {
		r.result.addCalls(c.path, c.calls, w)
	}
	r.result.elections = r.terms.during(w)
	if len(r.result.elections) == 0 {
		r.result.sameLeader++
	}
	err = r.verify(ctx)
	for _, m := range r.members {
		m.kill()
		r.result.addMember(m)
	}
	return r.result, errors.Join(err, ctx.Err())
}

// subscribers returns the clients that read, watch and renew a lease.
func (r *run) subscribers() []*client {
	if r.row.load.saturating {
		return nil
	}
	return r.clients
}

// strike runs the load from before the fault until the clients have recovered, and waits for the calls in flight.
func (r *run) strike(ctx context.Context) (w window, err error) {
	sending, stopSending := context.WithCancel(ctx)
	var inFlight sync.WaitGroup
	defer func() {
		stopSending()
		for _, c := range r.clients {
			if c.stranded() {
				c.abandon()
			}
		}
		inFlight.Wait()
	}()
	for i, c := range r.clients { // staggered, so that the clients' calls do not coincide
		c.send(ctx, sending, r.row.load, time.Now().Add(time.Duration(i)*11*time.Millisecond), &inFlight)
	}
	err = sleep.OrError(ctx, warmUp)
	if err != nil {
		return w, err
	}
	cpu, peerBytes := r.cpuTime(), r.network.PeerBytes()
	w.start = time.Now()
	if r.row.fault != nil {
		err = r.row.fault(ctx, &r.cluster, r.members[r.row.target])
	}
	if err != nil {
		return w, err
	}
	await(ctx, r.row.lasts-time.Since(w.start), func() bool { return slices.ContainsFunc(r.members, crashed) })
	w.repaired = time.Now()
	peerBytesAtRepair := r.network.PeerBytes()
	err = r.repair()
	if r.row.fault != nil && !await(ctx, recoveryMax, func() bool { return r.servedSince(w.repaired) }) {
		r.result.unrecovered++
	}
	w.end = time.Now()
	r.result.faulty, r.result.elapsed = w.repaired.Sub(w.start), w.end.Sub(w.start)
	r.result.cpu = r.cpuTime() - cpu
	r.result.peerBytes = r.network.PeerBytes() - peerBytes
	r.result.healingBytes = r.network.PeerBytes() - peerBytesAtRepair
	return w, errors.Join(err, ctx.Err())
}

func crashed(m *member) bool { return m.gone() && !m.removed.Load() }

func (r *run) servedSince(t time.Time) bool {
	return !slices.ContainsFunc(r.clients, func(c *client) bool { return !c.stranded() && !c.servedSince(t) })
}

// verify checks the keys on every member that remains, and then the watches and the leases.
func (r *run) verify(ctx context.Context) error {
	var revision int64
	var admin *clientv3.Client
	for _, m := range r.members {
		// The pinned client of a member that has not recovered would wait in vain.
		if m.gone() || r.result.unrecovered > 0 && m == r.members[r.row.target] {
			continue
		}
		versions := map[string]int64{}
		err := retry(ctx, "list the keys of "+m.Name, func(ctx context.Context) error {
			list, err := m.admin.Get(ctx, putPrefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())
			if err != nil {
				return err
			}
			for _, kv := range list.Kvs {
				versions[string(kv.Key)] = kv.Version
			}
			revision, admin = list.Header.Revision, m.admin
			return nil
		})
		if err != nil {
			return err
		}
		var calls []call
		for _, c := range r.clients {
			calls = append(calls, c.calls...)
		}
		r.result.audit = r.result.worst(auditPuts(calls, versions))
	}
	if admin == nil { // the crashes are the result
		return nil
	}
	return r.verifySubscriptions(ctx, admin, revision)
}

func (r *run) verifySubscriptions(ctx context.Context, admin *clientv3.Client, revision int64) error {
	for _, c := range r.subscribers() {
		caughtUp := c.stranded() || r.result.unrecovered > 0 ||
			await(ctx, recoveryMax, func() bool { return c.watched.Load() >= revision })
		if !caughtUp || c.watchFaults.Load() > 0 {
			r.result.brokenWatches++
		}
		if c.path != viaHealthy {
			continue
		}
		err := retry(ctx, "query a lease", func(ctx context.Context) error {
			lease, err := admin.TimeToLive(ctx, c.lease)
			if err == nil && lease.TTL < 0 {
				r.result.lostLeases++
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// await reports whether done becomes true within the limit.
func await(ctx context.Context, limit time.Duration, done func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for !done() {
		if !sleep.For(ctx, 20*time.Millisecond) {
			return false
		}
	}
	return true
}
