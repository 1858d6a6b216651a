package faults

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	memoryBytesMax  = 256 << 20
	healingBytesMax = 40e6
	// healingRatioMax replaces healingBytesMax after a long fault. It relates to the values put during the fault.
	healingRatioMax = 3
	trafficRatioMax = 5
	latencyRatioMax = 1.5
	// latencyNoise is a difference between two medians that a busy machine can cause.
	latencyNoise = 20 * time.Millisecond
	// failuresNoise is a difference in the failed calls of one run that the random timing of an election can cause.
	failuresNoise      = 40
	throughputRatioMin = 0.85
	stopMax            = time.Second
	handoverMax        = 10 * time.Second
)

// rule returns a finding, or "". A rule that needs a side which has not run finds nothing.
type rule func(Comparison) string

var generalRules = []rule{
	noPutIsLost, noPutIsAppliedTwice, watchesAreComplete, noMemberCrashes, clientsRecover, leasesSurvive,
	memoryIsBounded, trafficIsBounded, healingIsBounded, latencyIsNearEtcds, healthyMembersServeAsOnEtcd,
	diagnosisIsCheap,
}

// Findings returns the rules that Sluice has broken.
func (c Comparison) Findings() (findings []string) {
	if !c.has(Sluice) {
		return nil
	}
	for _, check := range slices.Concat(generalRules, c.Row.required) {
		finding := check(c)
		if finding != "" {
			findings = append(findings, finding)
		}
	}
	return findings
}

func (c Comparison) has(s Side) bool { return c.results[s].runs > 0 }

// perRun returns the mean of a count over a side's runs.
func (c Comparison) perRun(s Side, count int) float64 {
	return float64(count) / float64(c.results[s].runs)
}

func counted(count int, what string) string {
	if count == 0 {
		return ""
	}
	return fmt.Sprint(what, ": ", count)
}

func noPutIsLost(c Comparison) string {
	return counted(c.results[Sluice].lost, "acknowledged puts lost")
}

func noPutIsAppliedTwice(c Comparison) string {
	return counted(c.results[Sluice].appliedTwice, "puts applied twice")
}

func watchesAreComplete(c Comparison) string {
	return counted(c.results[Sluice].brokenWatches, "watches that missed or repeated events")
}

func noMemberCrashes(c Comparison) string { return strings.Join(c.results[Sluice].crashes, "; ") }

func clientsRecover(c Comparison) string {
	if c.results[Etcd].unrecovered > 0 {
		return ""
	}
	return counted(c.results[Sluice].unrecovered, "runs in which a client was not served again")
}

func leasesSurvive(c Comparison) string {
	if c.results[Etcd].lostLeases > 0 {
		return ""
	}
	return counted(c.results[Sluice].lostLeases, "leases lost by clients of healthy members")
}

func memoryIsBounded(c Comparison) string {
	peak := c.results[Sluice].peakBytes
	if peak <= memoryBytesMax {
		return ""
	}
	return fmt.Sprintf("memory: a member took %d MiB, over %d MiB", peak>>20, memoryBytesMax>>20)
}

func (c Comparison) trafficRatio() float64 {
	return c.results[Sluice].peerBytesPerSecond() / c.results[Baseline].peerBytesPerSecond()
}

func trafficIsBounded(c Comparison) string {
	if !c.has(Baseline) || c.trafficRatio() <= trafficRatioMax {
		return ""
	}
	return fmt.Sprintf("peer traffic: %.1f times that without the fault, over %d", c.trafficRatio(), trafficRatioMax)
}

func healingIsBounded(c Comparison) string {
	r := c.results[Sluice]
	limit := max(healingBytesMax, healingRatioMax*c.perRun(Sluice, r.acknowledged*c.Row.load.valueBytes))
	if float64(r.healingBytes) <= limit {
		return ""
	}
	return fmt.Sprintf("healing: %.0f MB of peer traffic, over %.0f MB", float64(r.healingBytes)/1e6, limit/1e6)
}

// median returns the median latency of the puts through healthy members.
func (c Comparison) median(s Side) time.Duration {
	return c.results[s].paths[viaHealthy].percentile(50)
}

func latencyIsNearEtcds(c Comparison) string {
	ours, theirs := c.median(Sluice), c.median(Etcd)
	if !c.has(Etcd) || ours-theirs <= latencyNoise || ours.Seconds() <= latencyRatioMax*theirs.Seconds() {
		return ""
	}
	return fmt.Sprintf("latency: the put p50 via healthy members is %d ms, over %.1f times etcd's %d ms",
		ours.Milliseconds(), latencyRatioMax, theirs.Milliseconds())
}

// failures returns the mean number of failed calls on a path.
func (c Comparison) failures(s Side, p path) float64 {
	return c.perRun(s, c.results[s].paths[p].failed)
}

func healthyMembersServeAsOnEtcd(c Comparison) string {
	ours, theirs := c.failures(Sluice, viaHealthy), c.failures(Etcd, viaHealthy)
	if !c.has(Etcd) || ours <= 2*theirs+failuresNoise {
		return ""
	}
	return fmt.Sprintf("failed calls via healthy members: %.1f a run, and %.1f on etcd", ours, theirs)
}

func (c Comparison) throughputRatio() float64 {
	return c.results[Sluice].putsPerSecond() / c.results[Untraced].putsPerSecond()
}

func diagnosisIsCheap(c Comparison) string {
	if c.has(Untraced) && c.throughputRatio() < throughputRatioMin {
		return fmt.Sprintf("throughput: %.2f of that without the analysis of slow requests, under %.2f",
			c.throughputRatio(), throughputRatioMin)
	}
	return ""
}

func noCallFails(c Comparison) string { return counted(c.results[Sluice].failed(), "failed calls") }

func noCallFailsViaHealthy(c Comparison) string {
	return counted(c.results[Sluice].paths[viaHealthy].failed, "failed calls via healthy members")
}

func failsATenthOfEtcd(c Comparison) string {
	ours, theirs := c.perRun(Sluice, c.results[Sluice].failed()), c.perRun(Etcd, c.results[Etcd].failed())
	if !c.has(Etcd) || 10*ours <= theirs {
		return ""
	}
	return fmt.Sprintf("failed calls: %.1f a run, over a tenth of etcd's %.1f", ours, theirs)
}

func allEndpointsFailNoMoreThanOnEtcd(c Comparison) string {
	ours, theirs := c.failures(Sluice, viaAll), c.failures(Etcd, viaAll)
	if !c.has(Etcd) || ours <= theirs {
		return ""
	}
	return fmt.Sprintf("failed calls with all endpoints: %.1f a run, over etcd's %.1f", ours, theirs)
}

func stopsArePrompt(c Comparison) string {
	slow := slices.DeleteFunc(slices.Clone(c.results[Sluice].stops), func(d time.Duration) bool { return d < stopMax })
	return counted(len(slow), fmt.Sprintf("stops that took %v or more", stopMax))
}

func leaderStays(c Comparison) string {
	return counted(len(c.results[Sluice].elections), "changes of leader")
}

func handsOverOnceAndSoon(c Comparison) string {
	r := c.results[Sluice]
	if r.sameLeader > 0 || len(r.elections) != r.runs || slices.Max(r.elections) > handoverMax {
		return fmt.Sprintf("handover: want one in each run within %v, got %v", handoverMax, r.elections)
	}
	return ""
}

func handoverHelps(c Comparison) string {
	if ours, theirs := c.median(Sluice), c.median(Etcd); c.has(Etcd) && ours > latencyNoise/2 && 4*ours > theirs {
		return fmt.Sprintf("slow leader: the put p50 via healthy members is %v, over a quarter of etcd's %v", ours, theirs)
	}
	return ""
}
