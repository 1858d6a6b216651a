package faults

import (
	"context"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/launch/machine"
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
func (r *run) measure(s setup) Result {
	r.start(s)
	r.Go(r.monitor)
	r.clients = newClients(&r.cluster, s.row.load, r.members[s.row.target])
	for _, c := range r.subscribers() {
		c.subscribe()
	}
	w := r.strike()
	for _, c := range r.clients {
		r.result.addCalls(c.path, c.calls, w)
	}
	r.result.runs, r.result.elections = 1, r.terms.during(w)
	if len(r.result.elections) == 0 {
		r.result.sameLeader++
	}
	r.verify()
	for _, m := range r.members {
		m.kill()
		r.result.addMember(m)
	}
	return r.result
}

// subscribers returns the clients that read, watch and renew a lease.
func (r *run) subscribers() []*client {
	if r.row.load.saturating {
		return nil
	}
	return r.clients
}

// strike runs the load from before the fault until the clients have recovered, and waits for the calls in flight.
func (r *run) strike() (w window) {
	sending, stopSending := context.WithCancel(r)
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
		c.send(r, sending, r.row.load, time.Now().Add(time.Duration(i)*11*time.Millisecond), &inFlight)
	}
	r.Sleep(warmUp)
	cpu, peerBytes := r.cpuTime(), r.network.PeerBytes()
	w.start = time.Now()
	if r.row.fault != nil {
		r.row.fault(&r.cluster, r.members[r.row.target])
	}
	r.await(r.row.lasts-time.Since(w.start), func() bool { return slices.ContainsFunc(r.members, crashed) })
	w.repaired = time.Now()
	peerBytesAtRepair := r.network.PeerBytes()
	r.repair()
	if r.row.fault != nil && !r.await(recoveryMax, func() bool { return r.servedSince(w.repaired) }) {
		r.result.unrecovered++
	}
	w.end = time.Now()
	r.result.faulty, r.result.elapsed = w.repaired.Sub(w.start), w.end.Sub(w.start)
	r.result.cpu = r.cpuTime() - cpu
	r.result.peerBytes = r.network.PeerBytes() - peerBytes
	r.result.healingBytes = r.network.PeerBytes() - peerBytesAtRepair
	return w
}

func crashed(m *member) bool { return m.gone() && !m.removed.Load() }

func (r *run) servedSince(t time.Time) bool {
	return !slices.ContainsFunc(r.clients, func(c *client) bool { return !c.stranded() && !c.servedSince(t) })
}

// verify checks the keys on every member that remains, and then the watches and the leases.
func (r *run) verify() {
	var revision int64
	var admin *clientv3.Client
	for _, m := range r.members {
		// The pinned client of a member that has not recovered would wait in vain.
		if m.gone() || r.result.unrecovered > 0 && m == r.members[r.row.target] {
			continue
		}
		versions := map[string]int64{}
		r.Retry("list the keys of "+m.Name, func(ctx context.Context) error {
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
		var calls []call
		for _, c := range r.clients {
			calls = append(calls, c.calls...)
		}
		r.result.audit = r.result.worst(auditPuts(calls, versions))
	}
	if admin != nil { // otherwise the crashes are the result
		r.verifySubscriptions(admin, revision)
	}
}

func (r *run) verifySubscriptions(admin *clientv3.Client, revision int64) {
	for _, c := range r.subscribers() {
		caughtUp := c.stranded() || r.result.unrecovered > 0 ||
			r.await(recoveryMax, func() bool { return c.watched.Load() >= revision })
		if !caughtUp || c.watchFaults.Load() > 0 {
			r.result.brokenWatches++
		}
		if c.path != viaHealthy {
			continue
		}
		r.Retry("query a lease", func(ctx context.Context) error {
			lease, err := admin.TimeToLive(ctx, c.lease)
			if err == nil && lease.TTL < 0 {
				r.result.lostLeases++
			}
			return err
		})
	}
}

// await reports whether done becomes true within the limit.
func (r *run) await(limit time.Duration, done func() bool) bool {
	return r.Await(limit, 20*time.Millisecond, done)
}
