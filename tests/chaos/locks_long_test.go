//go:build long

package chaos

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// lockFaults are the faults for a cluster with a proxy and a gateway in front.
func lockFaults(proxy, gateway *process.Daemon) []fault {
	return []fault{
		{"kill -9 of a member", func(d *disturber) { d.restart(d.any()) }},
		{"orderly restart of a member", func(d *disturber) { d.orderly(d.any()) }},
		{"orderly restart of the leader", func(d *disturber) { d.orderly(d.leader()) }},
		{"a frozen member", func(d *disturber) { d.freeze(d.any()) }},
		{"a frozen leader", func(d *disturber) { d.freeze(d.leader()) }},
		{"a member cut off", func(d *disturber) { d.cut(d.any()) }},
		{"the leader cut off", func(d *disturber) { d.cut(d.leader()) }},
		{"a member whose messages are late", func(d *disturber) {
			late := d.any()
			for _, m := range d.c.Members {
				d.c.Links.DelayOneWay(late.Name, m.Name, 700*time.Millisecond)
			}
			d.sleep(4 * time.Second)
			d.c.Links.Heal()
		}},
		{"a frozen gateway", func(d *disturber) { d.freeze(gateway) }},
		{"a frozen proxy", func(d *disturber) { d.freeze(proxy) }},
		{"kill -9 of the proxy", func(d *disturber) {
			proxy.Kill()
			testkit.Start(d.t, proxy)
		}},
		{"orderly restart of the proxy", func(d *disturber) {
			testkit.Check(d.t, proxy.Stop())
			testkit.Start(d.t, proxy)
		}},
	}
}

// Holds never overlap while their leases live, and no call is told that its lease has expired, whatever timed out and
// was retried. Each fault occurs once, in random order, and again until there have been enough acquisitions.
// A long run has -acquisitions=100000.
func TestLockHasOneHolder(t *testing.T) {
	s := seed(t)
	c := testkit.Describe(t, testkit.Spec{Programs: programs(t, kinds()...), Links: true})
	var routes []route
	for _, m := range c.Members {
		routes = append(routes, grpcRoute(t, "gRPC", m), jsonRoute(t, m), unixRoute(t, m))
	}
	testkit.Check(t, c.Start(t.Context()))
	testkit.NameLinks(t, c)
	proxy, err := c.Members[0].GRPCProxy("--endpoints=" + strings.Join(c.Endpoints(), ","))
	testkit.Check(t, err)
	testkit.Start(t, proxy)
	gateway, throughGateway := startGateway(t, c)
	routes = append(append(routes, throughGateway...), grpcRoute(t, "proxy", proxy), grpcRoute(t, "proxy", proxy))
	ctx, stop := context.WithCancel(t.Context())
	counts, done := contend(ctx, t, c, routes, habits, s)
	defer done()
	defer stop()

	d, began := &disturber{t: t, c: c, rng: rand.New(rand.NewPCG(s, 1))}, time.Now()
	all := lockFaults(proxy, gateway)
	for i := 0; i < len(all) || counts.count(acquired) < *acquisitionsFlag; i++ {
		if i%len(all) == 0 {
			d.rng.Shuffle(len(all), func(a, b int) { all[a], all[b] = all[b], all[a] })
		}
		f := all[i%len(all)]
		t.Logf("%s, after %d acquisitions and %d violations: %s", time.Now().Format(time.TimeOnly+".000"),
			counts.count(acquired), counts.violations(), f.name)
		f.run(d)
		counts.add("faults", "")
		d.await()
		awaitMore(t, counts, max(acquisitionsMin, *acquisitionsFlag/longRunFaults))
	}
	stop()
	done()
	t.Logf("in %v:%v", time.Since(began).Round(time.Second), counts)
	judgeHolds(t, counts, routes, habits, failedAcquire, failedRelease, checkedKey)
}
