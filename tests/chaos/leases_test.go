//go:build integration || long

package chaos

import (
	"context"
	"errors"
	"flag"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

var leaseRounds = flag.Int("lease-rounds", 5, "faults in TestLeasesEndOnTime; every five include each kind")

const (
	longTTL, shortTTL = 20 * time.Second, 5 * time.Second

	// limit is how long a long lease may last from the first election after its last renewal. It includes two election
	// timeouts.
	limit = longTTL*9/5 + 2*time.Second
	// electionCost is what a later election may add, besides the time without a leader: the first checkpoint interval,
	// the pause between two entries of checkpoints, and rounding to seconds.
	electionCost = 3500 * time.Millisecond
	// lateRenewalsMax is how many late renewals a leader takes before it drops the limits of similar leases.
	lateRenewalsMax = 8
	// outageMin is long enough for the followers to elect another leader.
	outageMin = 2500 * time.Millisecond
)

var leaseFaults = []fault{
	{"leadership transfer", (*disturber).transfer},
	{"orderly restart of the leader", func(d *disturber) { d.orderly(d.leader()) }},
	{"kill -9 of the leader, or of all", func(d *disturber) {
		victims := d.c.Members
		if d.rng.IntN(2) == 0 {
			victims = []*process.Daemon{d.leader()}
		}
		for _, m := range victims {
			m.Kill()
		}
		for _, m := range victims {
			d.spawn(m)
		}
	}},
	{"a frozen leader", func(d *disturber) {
		m := d.leader()
		testkit.Check(d.t, m.Signal(syscall.SIGSTOP))
		time.Sleep(outageMin)
		d.sleep(time.Second)
		testkit.Check(d.t, m.Signal(syscall.SIGCONT))
	}},
	{"the leader cut off", func(d *disturber) {
		d.c.Links.Isolate(d.leader().Name)
		time.Sleep(outageMin)
		d.sleep(time.Second)
		d.c.Links.Heal()
	}},
}

func (d *disturber) transfer() {
	step := 1 + d.rng.IntN(len(d.c.Members)-1)
	wait.Until(d.t, func(ctx context.Context) error {
		leader := d.leader()
		id, err := d.c.ID(ctx, d.c.Members[(slices.Index(d.c.Members, leader)+step)%len(d.c.Members)])
		if err == nil {
			_, err = testkit.Connect(d.t, leader).MoveLeader(ctx, id)
		}
		return err
	})
}

// promisedLease is a lease and the times between which it must end.
type promisedLease struct {
	id        clientv3.LeaseID
	ttl       time.Duration
	abandoned bool      // it is never renewed
	earliest  time.Time // a TTL after the last acknowledged grant or renewal was sent
	latest    time.Time // only for a long lease
	limited   bool      // latest is its limit: an election has followed its last renewal
	ended     bool
}

// leaseCheck holds the leases of a cluster under faults.
type leaseCheck struct {
	*disturber
	client  *clientv3.Client
	leases  []*promisedLease
	elected time.Time // no later than the start of the leader's term
}

var briefly = testkit.Wait{Limit: wait.Limit, Attempt: 2 * time.Second, Pause: 20 * time.Millisecond}

func (c *leaseCheck) grant(ttl time.Duration, abandoned bool) (l *promisedLease) {
	briefly.Until(c.t, func(ctx context.Context) error {
		sent := time.Now()
		got, err := c.client.Grant(ctx, int64(ttl.Seconds()))
		if err == nil {
			l = &promisedLease{
				id: got.ID, ttl: ttl, abandoned: abandoned,
				earliest: sent.Add(ttl), latest: time.Now().Add(ttl),
			}
		}
		return err
	})
	c.leases = append(c.leases, l)
	return l
}

// renew makes one attempt. Calls for different leases may run at once.
func (c *leaseCheck) renew(l *promisedLease) {
	ctx, cancel := context.WithTimeout(c.t.Context(), briefly.Attempt)
	defer cancel()
	sent := time.Now()
	switch _, err := c.client.KeepAliveOnce(ctx, l.id); {
	case err == nil:
		l.earliest = sent.Add(l.ttl)
	case errors.Is(err, rpctypes.ErrLeaseNotFound) && time.Now().Before(l.earliest):
		c.t.Errorf("lease %x was not found %v before the end of its TTL", l.id, time.Until(l.earliest))
	}
}

// observe compares each lease's remaining time with its promise. That shows a wrong end before it has come.
func (c *leaseCheck) observe() {
	for _, l := range c.leases {
		var sent time.Time
		var got *clientv3.LeaseTimeToLiveResponse
		briefly.Until(c.t, func(ctx context.Context) (err error) {
			sent = time.Now()
			got, err = c.client.TimeToLive(ctx, l.id)
			return err
		})
		l.ended = got.GrantedTTL == 0
		left := time.Duration(got.TTL) * time.Second // rounded down, and -1 s once the lease has ended
		if early := time.Until(l.earliest) - max(left+time.Second, 0); early > 0 {
			c.t.Fatalf("lease %x of %v has %v left, and so ends %v before its TTL", l.id, l.ttl, left, early)
		}
		if late := sent.Add(left).Sub(l.latest); l.ttl == longTTL && !l.ended && late > 0 {
			c.t.Fatalf("lease %x of %v has %v left, which is %v more than its elections allow", l.id, l.ttl, left, late)
		}
	}
	c.leases = slices.DeleteFunc(c.leases, func(l *promisedLease) bool { return l.ended })
}

// term returns the current term, once its leader manages the leases.
func (c *leaseCheck) term() (term uint64) {
	briefly.Until(c.t, func(ctx context.Context) error {
		got, err := c.client.Get(ctx, "k")
		if err == nil {
			term = got.Header.RaftTerm
		}
		return err
	})
	return term
}

// disturb runs a fault. Some leases are renewed just before it, and some during it. It returns the new term.
func (c *leaseCheck) disturb(f fault, term uint64) uint64 {
	var before, during sync.WaitGroup
	var renewed []*promisedLease
	for _, l := range c.leases {
		switch choice, delay := c.rng.IntN(4), time.Duration(c.rng.IntN(1500))*time.Millisecond; {
		case l.abandoned || choice > 1:
			continue
		case choice == 0:
			before.Go(func() { c.renew(l) })
		default:
			during.Go(func() {
				time.Sleep(delay)
				c.renew(l)
			})
		}
		renewed = append(renewed, l)
	}
	before.Wait()
	began := time.Now()
	f.run(c.disturber)
	c.await()
	next := c.term()
	cost := time.Since(began) + time.Duration(next-term)*electionCost
	if strings.HasPrefix(f.name, "kill") { // a member that has restarted lacks the time since the last checkpoint
		cost += began.Sub(c.elected) / 2
	}
	c.elected = began
	during.Wait()
	late := 0
	for _, l := range renewed { // also if the renewal was not acknowledged
		if l.ttl == longTTL && l.limited && time.Until(l.latest) < longTTL+cost+electionCost {
			late++
		}
	}
	for _, l := range c.leases {
		l.latest = l.latest.Add(cost)
		// The next election may be the first since its renewal.
		unlimited := slices.Contains(renewed, l) || late > lateRenewalsMax
		if !l.limited || unlimited {
			l.latest = time.Now().Add(limit + time.Duration(next-term-1)*electionCost)
		}
		l.limited = !unlimited
	}
	return next
}
