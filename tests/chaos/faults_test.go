//go:build integration || long

package chaos

import (
	"context"
	"math/rand/v2"
	"os"
	"syscall"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit/wait"
)

// disturber does one fault after the other to a cluster.
type disturber struct {
	t   *testing.T
	c   *process.Cluster
	rng *rand.Rand
}

// fault disturbs the cluster and heals it again. A majority may be gone meanwhile, never for good.
type fault struct {
	name string
	run  func(d *disturber)
}

var faults = []fault{
	{"kill -9 of a member", func(d *disturber) { d.restart(d.any()) }},
	{"kill -9 of the leader", func(d *disturber) { d.restart(d.leader()) }},
	{"kill -9 of all", func(d *disturber) {
		for _, m := range d.c.Members {
			m.Kill()
		}
		for _, m := range d.c.Members {
			d.spawn(m)
		}
	}},
	{"orderly restart of the leader", func(d *disturber) { d.orderly(d.leader()) }},
	{"rolling restart", func(d *disturber) {
		for _, m := range d.c.Members {
			d.orderly(m)
			d.await()
		}
	}},
	{"a frozen leader", func(d *disturber) { d.freeze(d.leader()) }},
	{"a frozen member", func(d *disturber) { d.freeze(d.any()) }},
	{"the leader cut off", func(d *disturber) { d.cut(d.leader()) }},
	{"a member cut off", func(d *disturber) { d.cut(d.any()) }},
	{"a member that hears and is not heard", func(d *disturber) {
		m := d.any()
		d.c.Links.Cut("", m.Name)
		d.sleep(3 * time.Second)
		d.c.Links.Heal()
	}},
	{"a lost disk", func(d *disturber) { d.replace(d.any()) }},
}

func (d *disturber) any() *process.Daemon { return d.c.Members[d.rng.IntN(len(d.c.Members))] }

func (d *disturber) leader() *process.Daemon {
	m, err := d.c.Leader(d.t.Context())
	if err != nil {
		return d.any()
	}
	return m
}

// sleep lets the disturbance last for a random part of most.
func (d *disturber) sleep(most time.Duration) { time.Sleep(time.Duration(d.rng.Int64N(int64(most)))) }

func (d *disturber) spawn(m *process.Daemon) {
	audit(d.t, m) // before its log is replaced
	if err := m.Spawn(); err != nil {
		d.t.Fatal(err)
	}
}

func (d *disturber) await() {
	d.t.Helper()
	if err := d.c.Await(d.t.Context()); err != nil {
		d.t.Fatal(err)
	}
}

func (d *disturber) restart(m *process.Daemon) {
	m.Kill()
	d.sleep(2 * time.Second)
	d.spawn(m)
}

func (d *disturber) orderly(m *process.Daemon) {
	if err := m.Stop(); err != nil {
		d.t.Fatal(err)
	}
	d.spawn(m)
}

func (d *disturber) freeze(m *process.Daemon) {
	_ = m.Signal(syscall.SIGSTOP)
	d.sleep(4 * time.Second)
	_ = m.Signal(syscall.SIGCONT)
}

func (d *disturber) cut(m *process.Daemon) {
	d.c.Links.Isolate(m.Name)
	d.sleep(4 * time.Second)
	d.c.Links.Heal()
}

// replace takes a member whose disk is lost out of the cluster and adds a new one at the same client URL.
func (d *disturber) replace(m *process.Daemon) {
	ctx, cancel := context.WithTimeout(d.t.Context(), wait.Limit)
	defer cancel()
	m.Kill()
	audit(d.t, m)
	if err := os.RemoveAll(m.Dir); err != nil {
		d.t.Fatal(err)
	}
	d.awaitBut(m)
	if _, err := d.c.Replace(ctx, m, m.Program); err != nil {
		d.t.Fatal(err)
	}
	d.name()
}

// awaitBut waits until those but m are healthy.
func (d *disturber) awaitBut(m *process.Daemon) {
	rest := &process.Cluster{}
	for _, x := range d.c.Members {
		if x != m {
			rest.Members = append(rest.Members, x)
		}
	}
	if err := rest.Await(d.t.Context()); err != nil {
		d.t.Fatal(err)
	}
}

// name tells the links which id is whose.
func (d *disturber) name() {
	for _, m := range d.c.Members {
		id, err := d.c.ID(d.t.Context(), m)
		if err != nil {
			d.t.Fatal(err)
		}
		d.c.Links.Name(id, m.Name)
	}
}

// Nothing that was acknowledged is lost, every answer is linearizable, watches miss nothing and repeat nothing,
// leases live as long as they were promised, and all members agree, whatever happens to the processes, their
// disks and the network between them. Continuous scrubbing finds no mismatch.
func TestFaults(t *testing.T) {
	t.Parallel()
	s := seed(t)
	c := cluster(t, true, programs(t, kinds()...), faultFlags()...)
	d := &disturber{t: t, c: c, rng: rand.New(rand.NewPCG(s, 1))}
	d.name()
	tr := start(t, c, s)
	stopMaintenance := maintain(t, c, tr, s)
	for i := range *roundsFlag {
		f := faults[d.rng.IntN(len(faults))]
		if i < len(faults) && *roundsFlag >= len(faults) {
			f = faults[i] // each at least once
		}
		t.Logf("round %d: %s", i, f.name)
		f.run(d)
		d.await()
		d.sleep(time.Second)
		awaitPasses(t, c)
	}
	awaitOperations(t, tr.Done, 50)
	stopMaintenance()
	judge(t, c, tr)
	awaitPasses(t, c)
}
