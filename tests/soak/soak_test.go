//go:build integration || long

package soak

import (
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	"sluice/tests/testkit"
	"sluice/tests/testkit/optional"
)

var (
	duration = flag.Duration("soak", 0, "run the soak test for this long")
	interval = flag.Duration("fault-interval", 2*time.Minute, "time between faults")
	seed     = flag.Uint64("seed", 1, "seed of the faults and the load")
)

func TestMain(m *testing.M) {
	optional.Tests("soak", "TestProductionClusterLosesAndLeaksNothing")
	testkit.Main(m)
}

func TestProductionClusterLosesAndLeaksNothing(t *testing.T) {
	s := startSite(t)
	load := startLoad(s)
	faults := &disturber{site: s, rng: rand.New(rand.NewPCG(*seed, 0))}
	usage := &sampler{site: s, ids: map[uint64]bool{}}

	began, windows := time.Now(), 0
	s.check("sample", usage.sample(began, began))
	for time.Since(began) < *duration {
		windows++
		end := began.Add(time.Duration(windows) * *interval)
		window := load.openWindow()
		time.Sleep(*interval / 8)
		s.check("fault", faults.next())
		s.check("recovery", s.awaitVoters())
		s.check("role", faults.assignRole(windows))
		s.check("sample", usage.sample(began, time.Now().Add(max(time.Until(end), *interval/8))))
		s.check("history", load.closeWindow(window))
		s.check("data", load.verifyMembers())
	}
	t.Logf("seed %d: %d faults and %d acknowledged operations in %v, with %d member IDs",
		*seed, windows, load.acknowledged, time.Since(began).Round(time.Second), len(usage.ids))

	for _, r := range resources {
		summary, err := r.flat(usage.samples)
		t.Log(summary)
		s.check("leak", err)
	}
	s.check("long watch", load.awaitWatch())
	s.check("recoveries", faults.verifyRecoveries(len(usage.ids)))
	s.check("maintenance", s.verifyMaintenance())
	s.check("monitoring", s.verifyMonitoring())
	s.check("restore", s.verifyRestore(load.advance()))
}
