//go:build integration || long

package chaos

import (
	"flag"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/traffic"
)

var (
	roundsFlag   = flag.Int("rounds", longtest.Pick(1, 5), "rounds of faults")
	seedFlag     = flag.Uint64("seed", 1, "seed of the faults and the traffic, 0 for a new one")
	programsFlag = flag.String("programs", "sluice,sluice,sluice", "the members in TestFaults: sluice, etcd or etcd3.6")
)

func TestMain(m *testing.M) { testkit.Main(m) }

// seed returns the seed of a random test and prints it, so that a failure can be replayed.
func seed(t *testing.T) uint64 {
	s := *seedFlag
	if s == 0 {
		s = uint64(time.Now().UnixNano())
	}
	t.Logf("seed %d", s)
	return s
}

// programs turns "sluice", "etcd" and "etcd3.6" into paths.
func programs(t *testing.T, kinds ...string) []string {
	t.Helper()
	var paths []string
	for _, kind := range kinds {
		paths = append(paths, program(t, kind))
	}
	return paths
}

func program(t *testing.T, kind string) string {
	t.Helper()
	switch kind {
	case "sluice":
		return testkit.Sluice(t)
	case "etcd":
		return need.Oracle(t).Etcd
	case "etcd3.6":
		return need.Older(t, "3.6").Etcd
	}
	t.Fatalf("no program %q", kind)
	return ""
}

// cluster makes and starts a cluster; links says whether its peer connections can be cut, else they are over TLS.
func cluster(t *testing.T, links bool, paths []string, flags ...string) *process.Cluster {
	t.Helper()
	c := testkit.Describe(t, testkit.Spec{Programs: paths, Links: links, Flags: flags})
	if !links {
		c.SecurePeers()
	}
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

// start begins traffic with two clients for each present member. Clients of members that are replaced later
// go on asking where those were.
func start(t *testing.T, c *process.Cluster, seed uint64) *traffic.Traffic {
	t.Helper()
	cfg := traffic.Config{
		Keys: 4, Interval: 20 * time.Millisecond, Timeout: 3 * time.Second, Leases: 3, LeaseTTL: 3, Seed: seed,
	}
	for _, d := range c.Members {
		for range 2 {
			cfg.Clients = append(cfg.Clients, testkit.Connect(t, d))
		}
	}
	cfg.Archive = testkit.Connect(t, c)
	return traffic.Start(t.Context(), cfg)
}

// judge ends the traffic on the healed cluster and fails the test unless all was as etcd promises.
func judge(t *testing.T, c *process.Cluster, tr *traffic.Traffic) {
	t.Helper()
	if err := c.Await(t.Context()); err != nil {
		t.Fatal(err)
	}
	report, err := tr.Stop(t.Context(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d operations, %d of them acknowledged, %d changes", len(report.Operations), tr.Done(), len(report.Changes))
	if tr.Done() < 50 {
		t.Errorf("only %d operations succeeded: this test tests nothing", tr.Done())
	}
	if err := report.Judge(2 * time.Minute); err != nil {
		t.Error(err)
	}
	sameHashes(t, c)
}

// sameHashes fails unless all members have the same hash at a revision that all have.
func sameHashes(t *testing.T, c *process.Cluster) {
	t.Helper()
	testkit.SameHashes(testkit.Within(t, 30*time.Second), t, c.Members...)
}

func kinds() []string { return strings.Split(*programsFlag, ",") }
