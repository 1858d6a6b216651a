// Package robustness runs etcd's robustness scenarios with each fault that needs no failpoint in the server. etcd's
// own test picks one fault at random, and skips a server without failpoints.
//
// The runner in tests/outside compiles etcd's robustness/main_test.go into this package with -overlay. That file
// provides TestMain, forcestopCluster and testRobustness, which sends the traffic and validates the history.
package robustness

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
	"go.etcd.io/etcd/tests/v3/robustness/scenarios"
	"go.uber.org/zap/zaptest"
)

var list = flag.Bool("list-scenarios", false, "print the name of each scenario instead of running it")

var faults = map[string]failpoint.Failpoint{
	"Kill":                   failpoint.KillFailpoint,
	"BlackholePeerNetwork":   failpoint.BlackholePeerNetwork,
	"BlackholeUntilSnapshot": failpoint.BlackholeUntilSnapshot,
	"DelayPeerNetwork":       failpoint.DelayPeerNetwork,
	"DropPeerNetwork":        failpoint.DropPeerNetwork,
	"MemberReplace":          failpoint.MemberReplace,
	"MemberDowngrade":        failpoint.MemberDowngrade,
	"MemberDowngradeUpgrade": failpoint.MemberDowngradeUpgrade,
}

// mixtures are the clusters with members of etcd 3.6.
var mixtures = map[string]struct {
	version e2e.ClusterVersion
	leader  int
}{
	"MinorityLast-LeaderCurrent": {e2e.MinorityLastVersion, 0},
	"MinorityLast-LeaderLast":    {e2e.MinorityLastVersion, 2},
	"QuorumLast-LeaderLast":      {e2e.QuorumLastVersion, 0},
	"QuorumLast-LeaderCurrent":   {e2e.QuorumLastVersion, 2},
}

func TestExploratory(t *testing.T) {
	for _, base := range scenarios.Exploratory(t) {
		for name, fault := range faults {
			if base.Cluster.ClusterSize == 1 && name != "Kill" {
				continue // the other faults need peers
			}
			s := variant(base, name, fault)
			s.Cluster.Version, s.Cluster.InitialLeaderIndex = e2e.CurrentVersion, -1
			// etcd chooses these settings at random, but allows the following faults only with some values.
			switch server := &s.Cluster.ServerConfig; name {
			case "BlackholeUntilSnapshot":
				server.SnapshotCount, server.SnapshotCatchUpEntries = 50, 100
			case "MemberDowngrade", "MemberDowngradeUpgrade":
				server.SnapshotCatchUpEntries = e2e.DefaultConfig().ServerConfig.SnapshotCatchUpEntries
			}
			run(t, s)
		}
	}
}

func TestMixed(t *testing.T) {
	for _, base := range scenarios.Exploratory(t) {
		if base.Cluster.ClusterSize == 1 {
			continue
		}
		for name, mixture := range mixtures {
			s := variant(base, name, failpoint.KillFailpoint)
			s.Cluster.Version, s.Cluster.InitialLeaderIndex = mixture.version, mixture.leader
			run(t, s)
		}
	}
}

func TestRegression(t *testing.T) {
	for _, s := range scenarios.Regression(t) {
		if !s.Cluster.GoFailEnabled {
			run(t, s)
		}
	}
}

func variant(s scenarios.TestScenario, name string, fault failpoint.Failpoint) scenarios.TestScenario {
	s.Name += "/" + name
	s.Failpoint, s.Cluster.GoFailEnabled = fault, false
	return s
}

func run(t *testing.T, s scenarios.TestScenario) {
	t.Run(s.Name, func(t *testing.T) {
		if *list {
			fmt.Println(t.Name())
			return
		}
		e2e.BeforeTest(t)
		s.Cluster.EnvVars = map[string]string{}
		// failures.txt cannot set the gate itself, because etcd's framework cuts an inherited value at its first "=".
		if value := os.Getenv("LEASE_CHECKPOINT"); value != "" {
			s.Cluster.EnvVars["ETCD_FEATURE_GATES"] = "LeaseCheckpoint=" + value
		}
		if s.Failpoint == failpoint.BlackholeUntilSnapshot {
			// The fault only mutes the streams on which a follower responds. etcd never gives them up. Sluice does
			// after this timeout. The follower falls behind only after 512 appends, which can take minutes on busy
			// cores.
			s.Cluster.EnvVars["ETCD_RAFT_READ_TIMEOUT"] = "5m"
		}
		s.Cluster.Logger = zaptest.NewLogger(t)
		cluster, err := e2e.NewEtcdProcessCluster(t.Context(), t, e2e.WithConfig(&s.Cluster))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = forcestopCluster(cluster) }() // killed members exit with an error
		if err := failpoint.Validate(cluster, s.Failpoint, s.Profile); err != nil {
			t.Fatal(err)
		}
		testRobustness(t.Context(), t, s.Cluster.Logger, s, cluster)
	})
}
