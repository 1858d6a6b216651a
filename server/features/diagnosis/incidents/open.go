package incidents

import (
	"cmp"
	"maps"
	"math"
	"reflect"
	"slices"
	"time"

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/internal/loads"
	"sluice/internal/mailboxes"
	"sluice/internal/steps"
	"sluice/server/features/diagnosis/statuspage"
	"sluice/server/report"
	"sluice/server/report/counters"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

const (
	// topRowsMax bounds the stored tables of clients and prefixes.
	topRowsMax = 3
	// findingsMax and troublesMax bound the findings and the troubles of a minute.
	findingsMax, troublesMax = 8, 4
	// faultRank is the rank of a look that has found a serious fault.
	faultRank = 4
	// aftermath is how long after such a look further harm is still the fault's: a call is counted only when it ends.
	aftermath = 10 * time.Second
)

// openMinute is the minute in progress.
type openMinute struct {
	at       time.Time // by the wall clock
	began    time.Time // by the monotonic clock
	kept     *look     // nil before the first look
	accounts []account
	whole    bool
	faults   []report.Trouble
	harms    []report.Trouble
	judged   *look // which has found the harms; nil without any
	findings []condition.Condition
	slowest  []tracer.Record
	events   []event.Event
	saved    bool // it has been stored early, in case of a crash
}

// account is the latest that one run of a member has given of the minute.
type account struct {
	member string // its name
	*report.Minute
}

// look is a status with its advice.
type look struct {
	cluster *report.Cluster
	keyed   report.Advice // cluster.Advice, for a reader who may see keys
	harm    float64       // the seconds of slow calls, with one more for each error
}

// rank orders looks by how much their advice has to say.
func (l *look) rank() int {
	a := l.cluster.Advice
	switch {
	case slices.ContainsFunc(l.cluster.Findings, func(f condition.Condition) bool {
		return f.Level == condition.Bad && f.Kind != condition.Slow && f.Kind != condition.FullMailbox
	}):
		return faultRank
	case !a.AllClear() && !a.Unsure:
		return 3
	case !a.AllClear() && l.harm != 0:
		return 2
	}
	return min(len(l.cluster.Findings), 1)
}

// explainsMore reports whether a look should replace an earlier one of its minute. The later look knows more, but an
// earlier one has seen the cause while it lasted, and before an operator changed anything.
func (l *look) explainsMore(earlier *look, rank, was int) bool {
	now := l.cluster.Advice
	switch {
	case rank != was:
		return rank > was || l.harm > 10*earlier.harm+1
	case l.harm > 4*earlier.harm+1:
		return true
	}
	restarted := l.cluster.At.Sub(earlier.cluster.At).Seconds() > now.Seconds+now.Ended // by a new setting or leader
	// Without slow calls, a look has little evidence. The first one of a load often finds only the CPUs busy.
	revised := l.harm == 0 && now.Bottleneck != earlier.cluster.Advice.Bottleneck
	return now.AllClear() || !restarted && (now.Ended == 0 || revised)
}

// keep chooses the look whose advice the minute gives.
func (o *openMinute) keep(l *look) {
	switch kept := o.kept; {
	case kept != nil && kept.rank() == faultRank && l.rank() < faultRank &&
		l.cluster.At.Sub(kept.cluster.At) < aftermath:
		o.kept = &look{cluster: kept.cluster, keyed: kept.keyed, harm: l.harm}
	case kept == nil || l.explainsMore(kept, l.rank(), kept.rank()):
		o.kept = l
	}
}

// addAccounts keeps the members' accounts in a report. ends says that they were asked for the whole minute.
func (o *openMinute) addAccounts(r report.Report, ends bool) {
	o.whole = ends
	for _, m := range r.Cluster.Members {
		t := r.Tuning[m.ID]
		if t == nil || t.Minute == nil {
			o.whole = false
			continue
		}
		o.whole = o.whole && t.Minute.Whole
		o.slowest = statuspage.Slowest(append(o.slowest, t.Minute.Slowest...))
		i := slices.IndexFunc(o.accounts, func(a account) bool { return a.member == m.Title() && a.Run == t.Minute.Run })
		if i < 0 {
			o.accounts = append(o.accounts, account{m.Title(), t.Minute})
		} else if t.Minute.Counters.Seconds >= o.accounts[i].Counters.Seconds {
			o.accounts[i].Minute = t.Minute
		}
	}
	o.whole = o.whole && len(o.accounts) == len(r.Cluster.Members)
}

// addHarms keeps the harms of a look if they explain more than earlier ones. Errors and pauses need no explanation, so
// their latest account counts, and stays if its member dies.
func (o *openMinute) addHarms(l *look, harms []report.Trouble) {
	if o.whole { // the first seconds may have overstated the share of rejected calls
		o.harms = slices.DeleteFunc(o.harms, func(old report.Trouble) bool {
			found := slices.ContainsFunc(harms, func(t report.Trouble) bool { return t.Cause == old.Cause })
			return !found && old.Cause == report.Rejections
		})
	}
	counted := func(t report.Trouble) bool { return t.Rank == report.Errors || t.Rank == report.Stopped }
	for _, t := range harms {
		i := slices.IndexFunc(o.harms, func(old report.Trouble) bool {
			return counted(old) == counted(t) && (!counted(t) || old.Cause == t.Cause)
		})
		switch {
		case i < 0:
			o.harms = append(o.harms, t)
		case counted(t) || l.explainsMore(o.judged, certainty(t), certainty(o.harms[i])):
			o.harms[i] = t
		default:
			o.harms[i].Level = t.Level
			continue
		}
		if !counted(t) {
			o.judged = l
		}
	}
}

// certainty orders the accounts of delays.
func certainty(t report.Trouble) int { return int(min(t.Rank, report.Leaderless)) }

// addFaults notes the faults of a look.
func (o *openMinute) addFaults(faults []report.Trouble, found []condition.Condition, at time.Time) {
	second := int(at.Sub(o.at).Seconds())
	for _, t := range faults {
		t.Seen = []int{second, second}
		// A member that stops looks like a broken link for a moment, and the reverse. The later look knows better.
		o.faults = slices.DeleteFunc(o.faults, func(old report.Trouble) bool {
			return old.Rank+t.Rank == report.Absent+report.Disconnected && old.Seen[1] < second &&
				slices.ContainsFunc(old.Members, func(name string) bool { return slices.Contains(t.Members, name) })
		})
		i := slices.IndexFunc(o.faults, func(old report.Trouble) bool { return sameTrouble(old, t) })
		if i < 0 {
			o.faults = append(o.faults, t)
			continue
		}
		t.Seen[0], o.faults[i].Seen = o.faults[i].Seen[0], t.Seen
		if gravity(&t) > gravity(&o.faults[i]) {
			o.faults[i] = t
		}
	}
	all := slices.Concat(o.findings, found)
	condition.Sort(all)
	o.findings = []condition.Condition{}
	for _, f := range all { // the gravest of each kind and member
		if len(o.findings) < findingsMax && !slices.ContainsFunc(o.findings, sameFinding(f)) {
			o.findings = append(o.findings, f)
		}
	}
}

func sameFinding(a condition.Condition) func(condition.Condition) bool {
	return func(b condition.Condition) bool { return a.Kind == b.Kind && a.Member == b.Member }
}

func sameTrouble(a, b report.Trouble) bool {
	return a.Cause == b.Cause && slices.Equal(a.Members, b.Members)
}

func (a account) part() part {
	c := &a.Counters
	p := part{
		Member: a.member, Run: a.Run, Covered: c.Seconds, Reads: c.Reads.Count, Writes: c.Writes.Count,
		Slow: c.Calls.Total(calls.Slow).Count, Reject: c.Calls.Total(calls.Rejected).Count,
		Failed: c.Calls.Total(calls.Failed).Count + c.Calls.Total(calls.Refused).Count, Latencies: a.Latencies[:],
	}
	for len(p.Latencies) > 0 && p.Latencies[len(p.Latencies)-1] == 0 {
		p.Latencies = p.Latencies[:len(p.Latencies)-1]
	}
	roundTo(5, &p.Covered)
	return p
}

// describe returns the minute as it is stored. It must have a look.
func (o *openMinute) describe() (summary, Detail) {
	c := o.kept.cluster
	s := summary{Point: Point{At: o.at.UTC(), Rank: 2 * o.kept.rank(), Judged: int(c.At.Sub(o.at).Seconds())}}
	d := Detail{
		SeenBy: cmp.Or(c.Members[0].Name, c.Self), JudgedAt: c.At.UTC().Truncate(time.Second), Advice: *c.Advice,
		Findings: append([]condition.Condition{}, o.findings...), Slowest: o.slowest,
	}
	if d.Advice.Ended == 0 {
		s.Rank++
	}
	round(&d.Advice.Seconds, &d.Advice.Ended)
	if !reflect.DeepEqual(o.kept.keyed, *c.Advice) {
		d.KeyedAdvice = &o.kept.keyed
	}
	var rates []loads.Report
	byMember := map[string]steps.Load{}
	for _, m := range c.Members {
		d.Members = append(d.Members, MemberMinute{Name: m.Title(), Leader: m.ID == c.Leader})
	}
	for _, a := range o.accounts {
		s.Parts, rates = append(s.Parts, a.part()), append(rates, a.Rates)
		i := slices.IndexFunc(d.Members, func(m MemberMinute) bool { return m.Name == a.member })
		if i >= 0 && a.Counters.Seconds >= d.Members[i].Covered { // of several runs, the longest
			d.Members[i].enter(a.Minute)
			byMember[a.member] = a.Load
		}
	}
	slices.SortFunc(d.Members, func(a, b MemberMinute) int { return cmp.Compare(a.Name, b.Name) })
	d.MeanRequest, d.Top = meanRequest(byMember), top(rates)
	s.count(s.Parts)
	s.Events, s.Whole = o.events, o.whole
	if o.whole {
		s.Parts = nil
	}
	if troubles := o.troubles(d.Top); len(troubles) > 0 {
		s.Trouble, s.Others = &troubles[0], troubles[1:]
	}
	return s, d
}

// troubles returns those that explain the minute best, the best first.
func (o *openMinute) troubles(top loads.Report) []report.Trouble {
	list := slices.Concat(o.faults, o.harms)
	slices.SortStableFunc(list, func(a, b report.Trouble) int { return cmp.Compare(b.Rank, a.Rank) })
	for i, t := range list {
		byLoad := t.Seen == nil && (t.Rank == report.Explained || t.Rank == report.Limited)
		if byLoad && t.Client == "" && len(top.Hosts.Rows) > 0 {
			list[i].Client = top.Hosts.Rows[0].Name
			if rows := top.Users.Rows; len(rows) > 0 && 2*rows[0].Weight() >= top.Hosts.Rows[0].Weight() {
				list[i].Client = calls.Named(rows[0].Name, "").String()
			}
			if rows := top.Prefixes.Rows; len(rows) > 0 {
				list[i].Prefix = rows[0].Name
			}
		}
	}
	return list[:min(len(list), troublesMax)]
}

// top returns the heaviest clients and prefixes.
func top(rates []loads.Report) loads.Report {
	top := loads.Merge(rates...).Trim(topRowsMax)
	round(&top.Seconds)
	roundLoad := func(l *loads.Load) {
		l.Written = 0
		round(&l.Requests, &l.Reads, &l.Writes, &l.Received, &l.Sent, &l.Seconds, &l.Errors)
	}
	for _, table := range []*loads.Table{&top.Users, &top.Hosts, &top.Prefixes} {
		roundLoad(&table.Others)
		for i := range table.Rows {
			roundLoad(&table.Rows[i].Load)
		}
	}
	return top
}

func (m *MemberMinute) enter(account *report.Minute) {
	c := &account.Counters
	share := func(seconds float64) float64 { return math.Floor(1000*counters.Ratio(seconds, c.Seconds)) / 1000 }
	m.Covered, m.P99, m.Sync, m.Stages = c.Seconds, account.Latencies.Quantile(0.99), 1e6*c.Sync(), nil
	m.Reads, m.Writes = counters.Ratio(c.Reads.Count, c.Seconds), counters.Ratio(c.Writes.Count, c.Seconds)
	round(&m.Covered, &m.P99, &m.Sync, &m.Reads, &m.Writes)
	for _, name := range slices.Sorted(maps.Keys(c.Stages)) {
		work := c.Stages[name]
		if work.Items == 0 {
			continue
		}
		var waits metrics.Timing
		for box, traffic := range c.Mailboxes {
			if spec, _ := mailboxes.Lookup(box); spec.Stage == name && !spec.Background && !spec.PerPeer() {
				waits = waits.Add(traffic.Timing, 1)
			}
		}
		busy := min(share(work.Batches.Seconds), 1)
		s := Stage{name, busy, 1e6 * work.Batches.Mean(), 1e6 * waits.Mean(), share(waits.Seconds)}
		roundTo(2, &s.Service, &s.Wait, &s.Queue)
		m.Stages = append(m.Stages, s)
	}
}

// meanRequest leaves out the steps' descriptions, which Minute.forReader restores.
func meanRequest(byMember map[string]steps.Load) *steps.Request {
	r := steps.Mean(byMember)
	if r == nil {
		return nil
	}
	round(&r.Micros)
	for i := range r.Parts {
		part := &r.Parts[i]
		part.Step = steps.Step{Name: part.Name}
		roundTo(2, &part.Micros, &part.Waiting)
	}
	return r
}
