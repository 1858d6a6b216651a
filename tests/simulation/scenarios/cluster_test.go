package scenarios

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/runtime"
	"sluice/server/rpc"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/simnet"
	"sluice/tests/testkit/traffic"
)

var (
	seedsFlag = flag.Int("seeds", longtest.Pick(1, 6), "clusters simulated, each from a seed of its own")
	seedFlag  = flag.Uint64("seed", 1, "first seed")
	lastsFlag = flag.Duration("lasts", 30*time.Second, "virtual time with faults, of each cluster")
)

// plan is what a seed decides at the beginning.
type plan struct {
	seed          uint64
	members       int
	boxes         runtime.Mailboxes
	snapshotCount uint64
	catchUp       uint64
	segment       int64
	logBytes      int64         // of the log in memory
	unsynced      int64         // --raft-unsynced-bytes
	queue         int           // messages on one way of the network
	stallMax      time.Duration // --disk-stall-max
	transport     rpc.Transport
	faults        simnet.Faults
	rng           *rand.Rand
}

func newPlan(seed uint64) plan {
	rng := rand.New(rand.NewPCG(seed, 4))
	p := plan{
		seed: seed, rng: rng, members: 3 + 2*rng.IntN(2), snapshotCount: uint64(20 + rng.IntN(500)),
		catchUp: uint64(5 + rng.IntN(300)), segment: int64(16<<10 + rng.IntN(1<<20)), queue: 64 + rng.IntN(4096),
	}
	size := func() int { return []int{1, 1 + rng.IntN(16), 0}[rng.IntN(3)] }
	p.boxes = runtime.Mailboxes{
		Propose: size(), System: size(), Replicate: size(), Persist: size(), Apply: size(), Watch: size(),
		Expire: size(), Backend: size(),
	}
	p.faults = simnet.Faults{
		DelayMin: time.Duration(rng.IntN(2000)) * time.Microsecond, Loss: []float64{0, 0.01, 0.05}[rng.IntN(3)],
		Reorder: []float64{0, 0.05}[rng.IntN(2)],
	}
	p.logBytes = []int64{0, 4 << 10, 64 << 10}[rng.IntN(3)]
	p.faults.DelayMax = p.faults.DelayMin + time.Duration(rng.IntN(20000))*time.Microsecond
	p.unsynced = []int64{2 << 10, 16 << 20, 16 << 20, 0}[seed%4]
	p.stallMax = []time.Duration{0, time.Second, time.Second}[seed%3]
	return p
}

// trouble disturbs the cluster and heals what cannot heal by itself. It may leave members down.
type trouble struct {
	name string
	run  func(c *cluster, rng *rand.Rand)
}

func (c *cluster) any(rng *rand.Rand) *member {
	all := c.all()
	return all[rng.IntN(len(all))]
}

func pause(rng *rand.Rand, most time.Duration) { time.Sleep(time.Duration(rng.Int64N(int64(most)))) }

// id is the running member's id, 0 if it does not run.
func (m *member) id() uint64 {
	if p := m.process(); p != nil {
		return p.MemberID()
	}
	return 0
}

var troubles = []trouble{
	{"a death", func(c *cluster, rng *rand.Rand) { c.kill(c.any(rng), true) }},
	{"the leader's death", func(c *cluster, rng *rand.Rand) { c.kill(c.leader(), true) }},
	{"a silent death", func(c *cluster, rng *rand.Rand) { c.kill(c.any(rng), false) }},
	{"a power failure", func(c *cluster, rng *rand.Rand) {
		m := c.any(rng)
		c.kill(m, false)
		m.disk.lose(rng)
	}},
	{"a power failure of all", func(c *cluster, rng *rand.Rand) {
		for _, m := range c.all() {
			c.kill(m, false)
			m.disk.lose(rng)
		}
		pause(rng, 2*time.Second)
		c.up()
	}},
	{"an orderly restart", func(c *cluster, rng *rand.Rand) {
		m := c.leader()
		c.stop(m)
		c.start(m)
	}},
	{"the dead come back", func(c *cluster, rng *rand.Rand) { c.up() }},
	{"a partition", func(c *cluster, rng *rand.Rand) {
		c.net.Isolate(c.any(rng).id())
		pause(rng, 5*time.Second)
		c.net.Heal()
	}},
	{"the leader cut off", func(c *cluster, rng *rand.Rand) {
		c.net.Isolate(c.leader().id())
		pause(rng, 5*time.Second)
		c.net.Heal()
	}},
	{"one way cut", func(c *cluster, rng *rand.Rand) {
		c.net.Cut(c.any(rng).id(), c.any(rng).id())
		pause(rng, 4*time.Second)
		c.net.Heal()
	}},
	{"a slow disk", func(c *cluster, rng *rand.Rand) {
		m := c.any(rng)
		m.disk.delay(time.Duration(1+rng.IntN(100)) * time.Millisecond)
		pause(rng, 4*time.Second)
		m.disk.delay(0)
	}},
	{"the leader's disk stalls", func(c *cluster, rng *rand.Rand) {
		m := c.leader()
		m.disk.delay(time.Duration(1+rng.IntN(4)) * time.Second)
		pause(rng, 4*time.Second)
		m.disk.delay(0)
	}},
	{"a replacement", func(c *cluster, rng *rand.Rand) {
		c.net.Heal()
		c.up()
		if err := c.replace(c.any(rng)); err != nil {
			c.fail("replace: %w", err)
		}
	}},
}

// scene is what a simulation does apart from the seed's decisions. The zero scene is the ordinary one.
type scene struct {
	troubles []trouble                             // nil: all of them
	plant    func(c *cluster, cfg *traffic.Config) // a fault of disks or clients that must be found
}

// simulate runs one cluster under traffic and faults and returns what there is to judge.
func simulate(t *testing.T, seed uint64, s scene) (report traffic.Report, err error) {
	p := newPlan(seed)
	if s.troubles == nil {
		s.troubles = troubles
	}
	dir := t.TempDir()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, dir, p)
		defer c.close()
		cfg := traffic.Config{
			Keys: 4, Interval: 50 * time.Millisecond, Timeout: 3 * time.Second, Leases: 2, LeaseTTL: 4, Seed: seed,
		}
		if s.plant != nil {
			s.plant(c, &cfg)
		}
		c.up()
		for _, m := range c.all() {
			cfg.Clients = append(cfg.Clients, c.client(m))
		}
		cfg.Archive = c.client(c.all()...)
		defer closeAll(append(cfg.Clients, cfg.Archive))
		tr := traffic.Start(context.Background(), cfg)
		c.disturb(s.troubles)
		report, err = tr.Stop(context.Background(), 2*time.Minute)
		if err == nil && c.err == nil {
			err = c.sameHashes()
		}
		if c.err != nil {
			err = c.err
		}
	})
	return report, err
}

func closeAll(clients []*clientv3.Client) {
	for _, cli := range clients {
		cli.Close()
	}
}

// disturb does one fault after the other, then heals everything. A cluster without a majority does nothing that faults
// could disturb, and is not left so for long.
func (c *cluster) disturb(troubles []trouble) {
	rng := c.plan.rng
	for began := time.Now(); time.Since(began) < *lastsFlag && c.err == nil; {
		if n := len(c.all()); c.dead() > n/2 && rng.IntN(2) == 0 {
			c.t.Logf("%8s the dead come back: they were a majority", time.Since(began).Round(time.Millisecond))
			c.up()
			continue
		}
		f := troubles[rng.IntN(len(troubles))]
		c.t.Logf("%8s %s", time.Since(began).Round(time.Millisecond), f.name)
		f.run(c, rng)
		pause(rng, 2*time.Second)
	}
	c.net.Heal()
	c.net.Set(simnet.Faults{DelayMin: time.Millisecond, DelayMax: 2 * time.Millisecond})
	c.up()
}

// sameHashes waits until all members have applied the same, and compares.
func (c *cluster) sameHashes() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var want uint32
	var rev int64
	for i, m := range c.all() {
		p := m.process()
		if err := eventually(ctx, func() error { return p.Barrier(ctx, nil) }); err != nil {
			return fmt.Errorf("%s does not catch up: %w", m.name, err)
		}
		view := p.View()
		if i == 0 {
			rev = view.KV.Revision()
		}
		hash, _, _, err := view.KV.HashKV(rev)
		view.Release()
		if err != nil {
			return fmt.Errorf("hash of %s at %d: %w", m.name, rev, err)
		}
		if i == 0 {
			want = hash
		}
		if hash != want {
			return fmt.Errorf("hash of %s at revision %d is %d, want %d", m.name, rev, hash, want)
		}
	}
	return nil
}

// Whatever happens to processes, disks and network: no acknowledged write is lost, every answer is linearizable,
// watches are whole, leases live as long as was promised, members agree, and the cluster answers again.
func TestCluster(t *testing.T) {
	for i := range *seedsFlag {
		seed := *seedFlag + uint64(i)
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			report, err := simulate(t, seed, scene{})
			if err == nil {
				err = report.Judge(time.Minute)
			}
			if err != nil {
				t.Fatalf("%v\nagain with: go test ./tests/simulation -run 'TestCluster$' -seed %d -seeds 1 -v", err, seed)
			}
			t.Logf("%d operations, %d changes, %d watches", len(report.Operations), len(report.Changes), len(report.Watches))
			if len(report.Changes) < 50 {
				t.Errorf("only %d changes: this test tests nothing", len(report.Changes))
			}
		})
	}
}
