package rules

import (
	"sluice/internal/condition"
	"sluice/server/report"
)

// table has every rule that reads the counters. Faults that components report by themselves pass through it unchanged.
var table = struct {
	// own are the faults that a member finds in its last ten seconds. It sends them to its peers.
	own []func(Own) []condition.Condition
	// faults need attention, whatever the calls show. All that hold are reported.
	faults []func(status) []condition.Condition
	// causes explain where the time of the calls goes. The first that holds is the answer, so a limit that a setting
	// can raise comes before the resources.
	causes []causeRule
	// harms are what the clients have suffered in a minute. All that hold open an incident.
	harms []func(minute) []report.Trouble
}{
	own: []func(Own) []condition.Condition{
		Own.rejections, Own.lateWatchers, Own.stages, Own.quorum, Own.mailboxes, Own.calls,
	},
	faults: []func(status) []condition.Condition{
		status.quorum, status.alarms, status.quota, status.prefixQuotas, status.archiveLag, status.differences,
		status.absences, status.behind, status.reported,
	},
	causes: []causeRule{
		{always, (*cluster).noLeader},
		{always, (*cluster).refusals},
		{underLoad, afterAdmission((*cluster).gates)},
		{underLoad, afterAdmission((*cluster).smallBatches)},
		{underLoad, (*cluster).backendCommits},
		{underLoad, afterAdmission((*cluster).linger)},
		{always, (*cluster).revocations},
		{always, (*cluster).contention},
		{underLoad, (*cluster).tracingCost},
		{underLoad, (*cluster).largest},
		{always, (*cluster).watchers},
		{underLoad, (*cluster).requestGate},
		{always, (*cluster).slowEtcd},
		{always, (*cluster).remainder},
		{always, (*cluster).unfeltDisk},
		{underLoad, (*cluster).clients},
		{always, (*cluster).idle},
	},
	harms: []func(minute) []report.Trouble{minute.pauses, minute.refusals, minute.rejections, minute.delays},
}

type causeRule struct {
	needsLoad bool // the rule cannot judge a handful of requests
	find      func(*cluster) *diagnosis
}

const always, underLoad = false, true

func afterAdmission(find func(*cluster) *diagnosis) func(*cluster) *diagnosis {
	return func(c *cluster) *diagnosis { return find(c.admitted()) }
}

// Conditions returns a member's own faults.
func (o Own) Conditions() (found []condition.Condition) {
	for _, rule := range table.own {
		found = append(found, rule(o)...)
	}
	return found
}

// Findings returns the faults of a cluster, the most serious first. The list is never nil.
func Findings(c *report.Cluster) []condition.Condition {
	s, found := status{c}, []condition.Condition{}
	for _, rule := range table.faults {
		found = append(found, rule(s)...)
	}
	condition.Sort(found)
	s.addDiskRisk(found)
	return found
}

// cause returns the diagnosis of the first rule that has one.
func (c *cluster) cause() *diagnosis {
	light := c.requests.Count < requestsMin && c.requests.Seconds < requestSecondsMin ||
		c.inFlight() < inFlightMin && c.resource() == ""
	for _, rule := range table.causes {
		if rule.needsLoad && light {
			continue
		}
		if d := rule.find(c); d != nil {
			return d
		}
	}
	panic("rules: the last cause has no diagnosis")
}
