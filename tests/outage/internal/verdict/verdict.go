// Package verdict compares what clients saw of Sluice and of etcd in one scenario. It knows nothing about faults.
package verdict

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Outcome is what clients saw of one server in one scenario.
type Outcome struct {
	Probes    []Probe
	Gap       time.Duration // longest time without an acknowledged write
	Elections uint64        // Raft terms used
	Exits     int           // members that exited by themselves, or exceeded the memory limit
	Hit       [][]string    // for each fault of a process, disk or link, the members that had it
	Fenced    []string      // members that had a damaged database and were fenced
	Stuck     string        // why a member could not be removed

	Watches    []Watch
	JSONErrors []JSONError
	LeaseLost  bool  // a lease expired while all members were paused
	Leases     Tally // that their clients kept renewing: OK if they survived
	Calm       bool  // no member had a fault, and the cluster had the machine to itself

	SessionsLost int // leases that applications kept alive
}

// Watch sums up the watch on one member.
type Watch struct {
	Member string
	// Delay is the longest time from the acknowledgement of a write until its event arrived or the stream ended.
	Delay time.Duration
}

// JSONError is the response to a JSON request that failed.
type JSONError struct {
	Path   string
	Code   int // the gRPC code in the body
	Status int // the HTTP status
}

// Probe sums up the requests of one kind to one member.
type Probe struct {
	Kind, Member string

	Total   Tally         // from the first fault to the end of the run
	During  Tally         // while the faults lasted, after the time allowed for a failover
	Refused int           // ResourceExhausted responses, which clients do not retry
	Late    time.Duration // from the end of the faults to the start of the last failed request
	Down    bool          // still failing at the end of the run
	Error   string        // the last error
}

// Tally counts requests.
type Tally struct{ OK, Failed int }

// Write is the kind of probe that every voter has.
const Write = "write"

// AnyMember is the member of a probe whose client has all endpoints.
const AnyMember = "any member"

// Application begins the kind of an application's probe.
const Application = "application "

// served reports that there were requests, and that at most a tenth failed.
func (t Tally) served() bool { return t.OK > 0 && t.Failed*10 <= t.OK+t.Failed }

// failing reports that more than one request failed, and at least a quarter.
func (t Tally) failing() bool { return t.Failed > 1 && t.Failed*4 >= t.OK+t.Failed }

// Requests returns the totals of all probes.
func (o Outcome) Requests() (sum Tally) {
	for _, p := range o.Probes {
		sum.OK += p.Total.OK
		sum.Failed += p.Total.Failed
	}
	return sum
}

// WatchDelay returns the longest delay of an event on any member.
func (o Outcome) WatchDelay() (longest time.Duration) {
	for _, w := range o.Watches {
		longest = max(longest, w.Delay)
	}
	return longest
}

// Recovered reports whether service returned without an operator. A fenced member with damaged data does not count.
func (o Outcome) Recovered() bool {
	return o.Stuck == "" && !slices.ContainsFunc(o.Probes, func(p Probe) bool {
		return p.Down && !o.fenced(p.Member)
	})
}

// fenced reports whether a fence excuses the failures at member. A client with all endpoints has no excuse while a
// majority is sound.
func (o Outcome) fenced(member string) bool {
	return slices.Contains(o.Fenced, member) || member == AnyMember && o.fencedBesideAFault()
}

// fencedBesideAFault reports whether a member is fenced, and another is fenced or has a fault too.
func (o Outcome) fencedBesideAFault() bool {
	return len(o.Fenced) > 1 || len(o.Fenced) == 1 &&
		slices.ContainsFunc(slices.Concat(o.Hit...), func(m string) bool { return m != o.Fenced[0] })
}

// staysLocal reports whether member had a fault while a voter without that fault served all its requests. Such a
// member may fall behind.
func (o Outcome) staysLocal(member string) bool {
	for _, hit := range o.Hit {
		for _, voter := range o.Probes {
			spared := voter.Kind == Write && !slices.Contains(hit, voter.Member)
			if slices.Contains(hit, member) && spared && o.serves(voter.Member) {
				return true
			}
		}
	}
	return false
}

func (o Outcome) serves(member string) bool {
	return !slices.ContainsFunc(o.Probes, func(p Probe) bool {
		return p.Member == member && (p.During.failing() || p.Refused > 0)
	})
}

// Class is a way of being less available than etcd, or of breaking a rule.
type Class string

// The classes, worst first.
const (
	NeedsOperator Class = "needs an operator"
	LosesLease    Class = "loses a lease"
	Refuses       Class = "refuses requests"
	FailsDuring   Class = "fails during the fault"
	RecoversLate  Class = "fails after etcd has recovered"
	SilentWatch   Class = "leaves a watch silent"
	WrongStatus   Class = "sends another HTTP status"
)

// Finding is one way in which Sluice did worse than it should.
type Finding struct {
	Class  Class
	Detail string
}

// lateMargin covers a randomized election, a supervisor's pause and a client's reconnection.
const lateMargin = 5 * time.Second

// calmMargin takes its place for watches in a calm run. It covers a garbage collection.
const calmMargin = 300 * time.Millisecond

// Judge returns at most one finding of each class. Gaps alone are never a finding.
func Judge(sluice, etcd Outcome) (findings []Finding) {
	add := func(class Class, detail string) {
		if !slices.ContainsFunc(findings, func(f Finding) bool { return f.Class == class }) {
			findings = append(findings, Finding{class, detail})
		}
	}
	// A removal is refused if the quorum would then depend on a member with damaged data.
	if sluice.Stuck != "" && etcd.Stuck == "" && !sluice.fencedBesideAFault() {
		add(NeedsOperator, sluice.Stuck)
	}
	var etcdLate time.Duration
	for _, e := range etcd.Probes {
		if !e.Down {
			etcdLate = max(etcdLate, e.Late)
		}
	}
	for _, s := range sluice.Probes {
		i := slices.IndexFunc(etcd.Probes, func(e Probe) bool { return e.Kind == s.Kind && e.Member == s.Member })
		if i < 0 || sluice.fenced(s.Member) {
			continue
		}
		e := etcd.Probes[i]
		report := func(class Class, what string) {
			add(class, fmt.Sprintf("%s at %s: %s (%s)", s.Kind, s.Member, what, s.Error))
		}
		switch {
		case e.Down || etcd.Stuck != "":
		case s.Down:
			report(NeedsOperator, "still failing at the end")
		case s.Late > etcdLate+lateMargin:
			report(RecoversLate, fmt.Sprintf("failed %.1f s after the end, etcd %.1f s",
				s.Late.Seconds(), etcdLate.Seconds()))
		}
		switch {
		case !e.During.served() || sluice.staysLocal(s.Member):
		case s.Refused > 0 && e.Refused == 0:
			report(Refuses, fmt.Sprintf("%d refused", s.Refused))
		case s.During.failing():
			report(FailsDuring, fmt.Sprintf("%d of %d failed, etcd %d",
				s.During.Failed, s.During.Failed+s.During.OK, e.During.Failed))
		}
	}
	// Where etcd fails calls too, their number varies from run to run.
	if s, e := sluice.applicationFailures(), etcd.applicationFailures(); s > e+e/4 {
		add(FailsDuring, fmt.Sprintf("%d calls of applications failed, etcd %d", s, e))
	}
	if sluice.SessionsLost > etcd.SessionsLost {
		add(LosesLease, fmt.Sprintf("applications lost %d, etcd %d", sluice.SessionsLost, etcd.SessionsLost))
	}
	if sluice.LeaseLost { // etcd loses it too
		add(LosesLease, "it expired while nobody could renew it")
	}
	if sluice.Leases.Failed > 0 {
		add(LosesLease, fmt.Sprintf("%d expired although they were renewed, etcd %d",
			sluice.Leases.Failed, etcd.Leases.Failed))
	}
	return slices.Concat(findings, judgeWatches(sluice, etcd), judgeStatuses(sluice, etcd))
}

// applicationFailures returns the number of calls of applications that failed during the fault.
func (o Outcome) applicationFailures() (failed int) {
	for _, p := range o.Probes {
		if strings.HasPrefix(p.Kind, Application) {
			failed += p.During.Failed
		}
	}
	return failed
}

// judgeWatches finds a member without a fault whose watch stayed open and delivered much later than etcd's.
func judgeWatches(sluice, etcd Outcome) []Finding {
	faulty, margin := slices.Concat(sluice.Hit...), lateMargin
	if sluice.Calm {
		margin = calmMargin
	}
	for _, s := range sluice.Watches {
		for _, e := range etcd.Watches {
			if s.Member == e.Member && s.Delay > e.Delay+margin && !slices.Contains(faulty, s.Member) {
				return []Finding{{SilentWatch, fmt.Sprintf("an event at %s was %.1f s late, etcd %.1f s",
					s.Member, s.Delay.Seconds(), e.Delay.Seconds())}}
			}
		}
	}
	return nil
}

// judgeStatuses finds an error that both servers sent on the same path, but with different statuses.
func judgeStatuses(sluice, etcd Outcome) []Finding {
	for _, s := range sluice.JSONErrors {
		for _, e := range etcd.JSONErrors {
			if s.Path == e.Path && s.Code == e.Code && s.Status != e.Status {
				return []Finding{{WrongStatus, fmt.Sprintf("%s with code %d has status %d, etcd %d",
					s.Path, s.Code, s.Status, e.Status)}}
			}
		}
	}
	return nil
}

// Confirmed returns the findings of a rerun whose class the first run had too. A rerun waits longer, so it may see a
// late recovery where the first run saw none.
func Confirmed(first, rerun []Finding) []Finding {
	return slices.DeleteFunc(slices.Clone(rerun), func(r Finding) bool {
		return !slices.ContainsFunc(first, func(f Finding) bool {
			return f.Class == r.Class || f.Class == NeedsOperator && r.Class == RecoversLate
		})
	})
}
