package tracer

import (
	"context"
	"math"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"sluice/internal/calls"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing"
	"sluice/tracing/internal/budget"
)

// overload is a cluster whose first member has only slow requests.
type overload struct {
	*members
	roundTrip      time.Duration
	queries, bytes atomic.Int64
	index          uint64
}

func newOverload(t *testing.T, roundTrip time.Duration, tracing bool) *overload {
	o := &overload{roundTrip: roundTrip, members: newMembers(t, func(c *Config) {
		if !tracing {
			c.Exporter = nil
		}
	})}
	local := *o.tracers[0].home.Load()
	local.Ask = o.ask
	o.tracers[0].Settle(local)
	return o
}

func (o *overload) ask(ctx context.Context, id uint64, body []byte) ([]byte, error) {
	time.Sleep(o.roundTrip)
	response, err := o.members.ask(ctx, id, body)
	o.queries.Add(1)
	o.bytes.Add(int64(callBytes + len(body) + len(response)))
	return response, err
}

// during runs the members and the survey until load has returned and its requests have their verdicts.
func (o *overload) during(load func()) {
	ctx, cancel := context.WithCancel(o.t.Context())
	defer cancel()
	go o.tracers[0].runSurvey(ctx)
	o.run(func() {
		load()
		wait.Advance(5 * time.Second)
	})
}

// send finishes slow writes at a rate. change may be nil.
func (o *overload) send(perSecond int, span time.Duration, change func(*tracing.Trip)) {
	for range int(span.Seconds() * float64(perSecond)) {
		o.index++
		trip := o.write(o.index, 120*time.Millisecond)
		// Its timestamps lie ahead, so it ends after they have passed.
		time.AfterFunc(120*time.Millisecond, func() {
			if change != nil {
				change(&trip)
			}
			o.tracers[0].Finish(&trip)
		})
		wait.Advance(time.Second / time.Duration(perSecond))
	}
}

func (o *overload) unexamined() float64 {
	return o.count(1, "sluice_slow_requests_total", blameUnexamined)
}

func (o *overload) checkCounts() {
	o.t.Helper()
	record, sent := o.tracers[0].Calls().Record, float64(o.index)
	slow, judged := record.Total(calls.Slow), record.Total(calls.Judged)
	if counted := o.sum(1, "sluice_slow_requests_total"); counted != sent || slow.Count != sent {
		o.t.Errorf("of %v slow calls, the metric has %v and the record %v", sent, counted, slow.Count)
	}
	if math.Abs(judged.Count-sent) > 0.01 || math.Abs(judged.Seconds-slow.Seconds) > 0.01 {
		o.t.Errorf("the verdicts represent %v calls and %v s, of %v and %v s",
			judged.Count, judged.Seconds, sent, slow.Seconds)
	}
	var surveyed float64
	for _, seconds := range o.metrics[0].Trace.Blame() {
		surveyed += seconds
	}
	if math.Abs(surveyed/slow.Seconds-1) > 0.01 {
		o.t.Errorf("the survey represents %v s of %v s", surveyed, slow.Seconds)
	}
}

func TestCPULimitOfAnyMemberBoundsTheQueries(t *testing.T) {
	const span = time.Minute
	for limited := range 3 {
		bubble.Test(t, func(t *testing.T) {
			o := newOverload(t, 0, false)
			o.tracers[limited].budget.SetCores(0.01)
			o.during(func() { o.send(200, span, nil) })
			// Examine and Survey each call two peers after each rest. Without a limit, that is 24 queries a second.
			if perSecond := float64(o.queries.Load()) / span.Seconds(); perSecond > 4 {
				t.Errorf("m%d is limited: %.1f queries a second", limited+1, perSecond)
			}
			if o.unexamined() == 0 || o.sum(1, "sluice_survey_skipped_total") == 0 {
				t.Errorf("m%d is limited: the skipped work is not counted", limited+1)
			}
			o.checkCounts()
		})
	}
}

func TestShortIncidentIsExplainedInFullAlsoAfterAnOverload(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		o := newOverload(t, 5*time.Millisecond, false)
		var before float64
		o.during(func() {
			o.send(100, 10*time.Second, nil)
			wait.Advance(budget.Burst + 5*time.Second)
			before = o.unexamined()
			o.send(100, 3*time.Second, nil)
		})
		if after := o.unexamined(); before == 0 || after != before {
			t.Errorf("%v requests of the overload and %v of the incident are unexamined", before, after-before)
		}
	})
}

func TestTracingKeepsItsRateOnANarrowLink(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		o := newOverload(t, 30*time.Millisecond, true)
		o.during(func() { o.send(tailPerSecond*8/10, 20*time.Second, nil) })
		if n, skipped := o.unexamined(), o.sum(1, "sluice_survey_skipped_total"); n > 0 || skipped > 0 {
			t.Errorf("%v requests are unexamined, and %v rounds of the survey were skipped", n, skipped)
		}
	})
}

func TestLastingOverloadNeverSeemsToHaveEnded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		o := newOverload(t, 300*time.Millisecond, false)
		o.tracers[0].budget.SetCores(0.001)
		o.during(func() {
			for range 100 {
				o.send(100, 300*time.Millisecond, nil)
				if age := o.tracers[0].Calls().Record.Total(calls.Judged).Age; age > 3 {
					t.Errorf("the newest verdict is %.1f s old", age)
				}
			}
		})
		if judged := o.tracers[0].Calls().Record.Total(calls.Judged); judged.Name != blameNetwork {
			t.Errorf("the verdicts lack the peers' evidence: %+v", judged.Label)
		}
		o.checkCounts()
	})
}

// The slowest requests alone would give all of the time to their own cause.
func TestFewExaminedRequestsRepresentTheCausesOfAll(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		o := newOverload(t, 30*time.Millisecond, false)
		var n atomic.Int64
		o.during(func() {
			o.send(100, 3*time.Minute, func(trip *tracing.Trip) {
				if n.Add(1)%10 == 0 { // these take a quarter of the time
					trip.Arrived -= int64(240 * time.Millisecond)
				}
			})
		})
		record := o.tracers[0].Calls().Record
		judged := record.Total(calls.Judged)
		var network float64
		for _, g := range record.Groups {
			if g.Outcome == calls.Judged && g.Name == blameNetwork {
				network += g.Seconds
			}
		}
		if share := network / judged.Seconds; math.Abs(share-0.75) > 0.1 {
			t.Errorf("the network has %.2f of the time, want 0.75", share)
		}
	})
}

func TestLowestCPULimitSizesTheBudget(t *testing.T) {
	const v2 = "30 24 0:26 / /cg rw - cgroup2 cgroup2 rw\n"
	for want, files := range map[float64]map[string]string{
		0: {"proc/self/cgroup": "0::/a\n", "proc/self/mountinfo": v2, "cg/a/cpu.max": "max 100000\n"},
		0.25: {
			"proc/self/cgroup": "0::/a/b\n", "proc/self/mountinfo": v2,
			"cg/a/b/cpu.max": "200000 100000\n", "cg/a/cpu.max": "5000 20000\n",
		},
		0.5: {
			"proc/self/cgroup": "2:cpu:/\n", "proc/self/mountinfo": "31 24 0:27 / /cg rw - cgroup cgroup rw,cpu\n",
			"cg/cpu.cfs_quota_us": "5000\n", "cg/cpu.cfs_period_us": "10000\n",
		},
	} {
		root := fstest.MapFS{}
		setFiles(root, files)
		k := kernelCounters{root: root}
		k.read(0)
		if k.cores != want {
			t.Errorf("got %v cores, want %v", k.cores, want)
		}
	}
}

func TestThrottledMemberReadsItsThreadsWithinTheBudget(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const ticks, threads = 300, 8
		root := fstest.MapFS{}
		setFiles(root, map[string]string{
			"proc/self/cgroup": "0::/\n", "proc/self/mountinfo": "30 24 0:26 / /cg rw - cgroup2 cgroup2 rw\n",
			"cg/cpu.max": "1000 100000\n",
		})
		for id := range threads {
			setFiles(root, map[string]string{"proc/self/task/" + string(rune('1'+id)) + "/schedstat": "1 1 1\n"})
		}
		m := stallMonitor{budget: budget.New(1, tracing.Clock()), meter: newCPUMeter(root), ticked: tracing.Clock()}
		m.meter.kernel.refreshAt = time.Duration(tracing.Clock()) // virtual time is negative
		m.last = m.meter.Read()
		readings := 0
		for range ticks {
			wait.Advance(2 * pulseEvery) // every tick is late
			// The CPU time of this test's process must not make a reading due.
			m.meter.kernelUsed = time.Hour
			before := m.meter.kernelAt
			m.tick(tracing.Clock())
			if m.meter.kernelAt != before {
				readings++
			}
		}
		// A hundredth of 10 millicores pays for a reading every 1.2 s.
		if readings < 40 || readings > 75 {
			t.Errorf("%d readings in %d ticks", readings, ticks)
		}
	})
}
