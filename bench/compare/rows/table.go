package rows

import (
	"sluice/bench/compare"
	"sluice/bench/compare/controlplane"
	"sluice/bench/compare/faults"
	"sluice/bench/compare/fleet"
)

// Suites returns every command that compares servers.
func Suites() []compare.Suite {
	suite := func(name, summary, about string, script func(*compare.Comparison)) compare.Suite {
		return compare.Suite{Name: name, Summary: summary, About: about, Script: script}
	}
	return []compare.Suite{
		suite("compare", "compare Sluice with etcd on every workload", workloadsAbout(), compareWorkloads),
		suite("compare controlplane", "check the apiserver workload against Kubernetes",
			controlplane.About, controlplane.Run),
		suite("compare distance", "measure calls through members that are far apart", distanceAbout, compareDistance),
		suite("compare faults", "measure what each fault costs", faults.About, faults.Run),
		suite("compare fleet", "run the load of a Kubernetes cluster", fleet.About, fleet.Run),
		suite("compare idle", "measure idle members", idleAbout, compareIdle),
		suite("compare latency", "measure put latency at fixed rates", latencyAbout, compareLatency),
		suite("compare lifecycle", "found a cluster, and restart and replace a member", lifecycleAbout, compareLifecycle),
		suite("compare lists", "measure consistent lists through kube-apiserver",
			controlplane.ListsAbout, controlplane.Lists),
		suite("compare replay", "check record and replay against Kubernetes", controlplane.ReplayAbout, controlplane.Replay),
		suite("compare shapes", "look for unusual loads that cost more than on etcd", shapesAbout, compareShapes),
		suite("compare stalls", "measure latency on volumes that stall", stallsAbout, compareStalls),
		suite("compare store", "restart and compact a store of millions of keys", storeAbout, compareStore),
		suite("compare tracing", "measure the cost of tracing every request", tracingAbout, compareTracing),
		suite("mailboxes", "measure what each mailbox size trades", mailboxesAbout, compareMailboxes),
	}
}
