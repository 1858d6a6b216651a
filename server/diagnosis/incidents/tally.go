package incidents

import (
	"cmp"
	"maps"
	"slices"

	"sluice/internal/calls"
	"sluice/internal/mailboxes"
	"sluice/internal/steps"
	"sluice/server/diagnosis/advice"
	"sluice/server/diagnosis/statuspage"
	"sluice/server/internal/loads"
)

// topRowsMax bounds the stored tables of clients and prefixes.
const topRowsMax = 3

// reading is the counters of one member's process since its start.
type reading struct {
	meters    advice.Meters
	latencies []uint64
	load      steps.Load
}

// process follows one run of one member through a minute.
type process struct {
	member, instance string // its member's ID, and see statuspage.Tuning
	first, last      reading
	rates            loads.Report
	seen             bool // in this minute
}

// tally counts the calls of the minute in progress, as the differences between the members' counters.
type tally struct {
	processes []*process
}

// add takes the counters of a look. elapsed is the time in seconds since the minute began.
func (t *tally) add(r statuspage.Report, elapsed float64) {
	for _, m := range r.Cluster.Members {
		tuning := r.Tuning[m.ID]
		if tuning == nil || m.Figures == nil {
			continue
		}
		now, interval := reading{meters: tuning.Totals, latencies: m.Figures.Latencies}, cmp.Or(tuning.Interval, &statuspage.Interval{})
		now.load = interval.Load
		i := slices.IndexFunc(t.processes, func(p *process) bool {
			return p.member == m.ID && p.instance == tuning.Instance && p.last.meters.Seconds <= now.meters.Seconds
		})
		if i < 0 {
			i, t.processes = len(t.processes), append(t.processes, &process{member: m.ID, instance: tuning.Instance})
			const startSeconds = 10
			if now.meters.Seconds > elapsed+startSeconds { // its counters include earlier minutes
				t.processes[i].first = now
			}
		}
		p := t.processes[i]
		p.last, p.rates, p.seen = now, interval.Rates, true
	}
}

// next begins another minute. It keeps only the processes that have responded to the last look, r, because the calls of
// the others cannot be dated.
func (t *tally) next(r statuspage.Report) {
	t.processes = slices.DeleteFunc(t.processes, func(p *process) bool {
		now := r.Tuning[p.member]
		return now == nil || now.Totals.Seconds != p.last.meters.Seconds
	})
	for _, p := range t.processes {
		p.first, p.seen = p.last, false
	}
}

func (p *process) meters() advice.Meters { return p.last.meters.Sub(p.first.meters) }

// calls returns the record of the minute so far, and the calls that can be slow.
func (t *tally) calls() (record calls.Record, timed advice.Timing) {
	for _, p := range t.processes {
		if m := p.meters(); m.Seconds > 0 {
			record.Merge(m.Calls)
			timed.Count, timed.Seconds = timed.Count+m.Requests().Count, timed.Seconds+m.Requests().Seconds
		}
	}
	return record, timed
}

// top returns the heaviest clients and prefixes.
func (t *tally) top() loads.Report {
	var reports []loads.Report
	for _, p := range t.processes {
		if p.seen {
			reports = append(reports, p.rates)
		}
	}
	top := loads.Merge(reports...).Trim(topRowsMax)
	round(&top.Seconds)
	for _, table := range []*loads.Table{&top.Users, &top.Hosts, &top.Prefixes} {
		roundLoad(&table.Others)
		for i := range table.Rows {
			roundLoad(&table.Rows[i].Load)
		}
	}
	return top
}

func roundLoad(l *loads.Load) {
	round(&l.Requests, &l.Reads, &l.Writes, &l.Received, &l.Sent, &l.Seconds)
}

// fill enters the minute's figures. cluster names the members and the leader.
func (t *tally) fill(m *Minute, cluster *statuspage.Cluster) {
	var all []uint64
	stepLoads := map[string]steps.Load{}
	for _, member := range cluster.Members {
		out := MemberMinute{Name: cmp.Or(member.Name, member.ID), Leader: member.ID == cluster.Leader}
		var sum advice.Meters
		var latencies []uint64
		for _, p := range t.processes {
			if p.member == member.ID {
				sum = sum.Add(p.meters())
				latencies = addCounts(latencies, p.last.latencies, p.first.latencies)
				stepLoads[out.Name] = p.last.load.Since(p.first.load)
			}
		}
		out.enter(sum, latencies)
		all = addCounts(all, latencies, nil)
		m.Covered, m.Reads, m.Writes = m.Covered+out.Covered, m.Reads+out.Reads, m.Writes+out.Writes
		m.Members = append(m.Members, out)
	}
	slices.SortFunc(m.Members, func(a, b MemberMinute) int { return cmp.Compare(a.Name, b.Name) })
	record, _ := t.calls()
	m.Slow, m.Reject = record.Total(calls.Slow).Count, record.Total(calls.Rejected).Count
	m.Failed = record.Total(calls.Failed).Count + record.Total(calls.Refused).Count
	m.P50, m.P99 = statuspage.Quantile(all, 0.5), statuspage.Quantile(all, 0.99)
	round(&m.Covered, &m.Reads, &m.Writes, &m.P50, &m.P99)
	m.MeanRequest, m.Top = meanRequest(stepLoads), t.top()
}

// addCounts adds the growth of a histogram to sum.
func addCounts(sum, now, before []uint64) []uint64 {
	sum = append(sum, make([]uint64, max(len(now)-len(sum), 0))...)
	for i, n := range now {
		if i < len(before) {
			n -= min(before[i], n)
		}
		sum[i] += n
	}
	return sum
}

func (m *MemberMinute) enter(meters advice.Meters, latencies []uint64) {
	micros := func(t advice.Timing) float64 { return 1e6 * ratio(t.Seconds, t.Count) }
	m.Covered, m.P99, m.Sync = meters.Seconds, statuspage.Quantile(latencies, 0.99), micros(meters.Stages["persist"].Disk)
	m.Reads, m.Writes = ratio(meters.Reads.Count, m.Covered), ratio(meters.Writes.Count, m.Covered)
	round(&m.Covered, &m.P99, &m.Sync, &m.Reads, &m.Writes)
	for _, name := range slices.Sorted(maps.Keys(meters.Stages)) {
		work := meters.Stages[name]
		if work.Items == 0 {
			continue
		}
		var waits advice.Timing
		for box, wait := range meters.Mailboxes {
			if spec, _ := mailboxes.Lookup(box); spec.Stage == name {
				waits.Count, waits.Seconds = waits.Count+wait.Count, waits.Seconds+wait.Seconds
			}
		}
		thousandths := func(seconds float64) float64 { return float64(int(1000*ratio(seconds, meters.Seconds))) / 1000 }
		s := Stage{name, min(thousandths(work.Batches.Seconds), 1), micros(work.Batches), micros(waits), thousandths(waits.Seconds)}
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
