package counters

import (
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/internal/steps"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

// readingsMax covers a minute of readings, and the time that a member can be late to ask for it.
const readingsMax = 72

// lockMethods are those of the Lock and Election services. They have no steps, and may wait for another client.
var lockMethods = []string{"Lock", "Unlock", "Campaign", "Proclaim", "Leader", "Resign"}

// Ring keeps a member's latest readings. It is safe for concurrent use. A reading is never modified.
type Ring struct {
	// Fixed at NewRing.
	metrics *metrics.Metrics
	tracer  *tracer.Tracer // may be nil
	cpu     *tracer.CPUMeter
	uptime  func() time.Duration

	mu          sync.Mutex  // guards the fields below: Sample writes, requests read
	readings    []*Counters // the oldest first; never empty
	behind, lag float64     // see Counters
	leaders     float64     // changes of the leader up to the newest reading
	changed     float64     // the Seconds of the last reading before the present leader and settings
	// startup is what had waited for a leader when the member first had one. It is nil until then.
	startup *Gate
}

// NewRing returns a ring with a first reading, because calls can fail before the first Sample.
func NewRing(m *metrics.Metrics, t *tracer.Tracer, uptime func() time.Duration) *Ring {
	r := &Ring{metrics: m, tracer: t, cpu: tracer.NewCPUMeter(), uptime: uptime}
	r.readings = []*Counters{r.read(r.cpu.Read())}
	return r
}

// Sample adds a reading, and returns the oldest one, the previous one and the new one. Call it once a second.
func (r *Ring) Sample() (oldest, previous, now *Counters) {
	r.mu.Lock()
	defer r.mu.Unlock()
	lagOf := func(class string) float64 { return metrics.Value(r.metrics.Own.WatchLag.WithLabelValues(class)) }
	if lag := max(lagOf("blocked"), lagOf("scanning")); lag > 0 {
		r.behind, r.lag = r.behind+1, r.lag+lag
	}
	previous = r.newest()
	r.add(r.cpu.Sample())
	if leaders := metrics.Value(r.metrics.LeaderChanges); leaders != r.leaders {
		r.leaders, r.changed = leaders, previous.Seconds // the waits under the old leader would be blamed on the new one
	}
	return r.readings[0], previous, r.newest()
}

// SettingsChanged keeps the time until now out of the result of Window that is judged.
func (r *Ring) SettingsChanged() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.uptime().Seconds()-r.changed < 1 && r.newest().Seconds == r.changed && len(r.readings) > 1 {
		r.readings = r.readings[:len(r.readings)-1] // a series of changes must not push out the minute
	}
	r.add(r.cpu.Read())
	r.changed = r.newest().Seconds
}

func (r *Ring) newest() *Counters { return r.readings[len(r.readings)-1] }

func (r *Ring) add(cpu tracer.CPU) {
	r.readings = append(slices.Delete(r.readings, 0, max(len(r.readings)+1-readingsMax, 0)), r.read(cpu))
}

// Window is a series of consecutive readings.
type Window struct {
	readings []*Counters
	changed  float64
	// Whole says that the member has run, and still has its readings, from the start of the window.
	Whole bool
}

// Latest returns the window from a little over a minute ago until now.
func (r *Ring) Latest() Window {
	r.mu.Lock()
	defer r.mu.Unlock()
	return Window{readings: append(slices.Clone(r.readings), r.read(r.cpu.Read())), changed: r.changed}
}

// Between returns the window from began ago to ended ago. Each end moves to the next reading, which is taken now if
// need be. So consecutive windows have no gap and no overlap, whoever asks for them and whenever.
func (r *Ring) Between(began, ended time.Duration) Window {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.uptime()
	next := func(age time.Duration) int {
		if r.newest().Seconds < (now - age).Seconds() {
			r.add(r.cpu.Read())
		}
		return slices.IndexFunc(r.readings, func(c *Counters) bool { return c.Seconds >= (now - age).Seconds() })
	}
	var readings []*Counters
	next(began)
	if ended > 0 {
		last := next(ended)
		readings = slices.Clone(r.readings[:last+1])
	} else {
		readings = append(slices.Clone(r.readings), r.read(r.cpu.Read()))
	}
	first := min(next(began), len(readings)-1)
	return Window{readings: readings[first:], changed: r.changed, Whole: first > 0}
}

// Last returns the end of w. It covers the given time, or a little more, if w does.
func (w Window) Last(d time.Duration) Window {
	for len(w.readings) > 2 && w.End().Seconds-w.readings[1].Seconds >= d.Seconds() {
		w.readings = w.readings[1:]
	}
	return w
}

// End returns the counters from the member's start to the end of the window.
func (w Window) End() *Counters { return w.readings[len(w.readings)-1] }

// Total returns the counters of the whole window.
func (w Window) Total() *Counters { return w.End().Sub(w.readings[0]) }

// UnderLoad returns the counters of the seconds under load, since the last change of a setting or the leader.
func (w Window) UnderLoad() *Counters {
	for len(w.readings) > 2 && w.readings[0].Seconds < w.changed {
		w.readings = w.readings[1:]
	}
	return underLoad(w.readings)
}

func (r *Ring) read(cpu tracer.CPU) *Counters {
	m, record := r.metrics, r.tracer.Calls()
	c := &Counters{
		Seconds: r.uptime().Seconds(), CPU: cpu, Behind: r.behind, Lag: r.lag, Calls: record.Record,
		Reads:  metrics.Timing{Count: record.Reads, Seconds: record.ReadSeconds},
		Writes: metrics.Timing{Count: record.Writes, Seconds: record.WriteSeconds},
		Quorum: m.Own.RaftQuorum.Read(), Commit: m.Own.RaftCommit.Read(), Paused: m.Trace.Paused.Read(),
		Blame: m.Trace.Blame(), Methods: m.Requests(), Load: steps.Load{Steps: r.tracer.StepTimes()},
		Ranges: metrics.Value(m.Ranges), Applied: metrics.Value(m.ProposalsApplied),
		AppendsDropped: metrics.Value(m.Own.AppendsDropped),
		Mailboxes:      map[string]Mailbox{}, Stages: map[string]metrics.StageCounts{}, Gates: map[string]Gate{},
	}
	for name, took := range c.Methods {
		if !slices.Contains(lockMethods, name) {
			c.Load.Count, c.Load.Seconds = c.Load.Count+took.Count, c.Load.Seconds+took.Seconds
			c.Latencies = c.Latencies.Add(took.Histogram())
		}
	}
	count := func(gate string, g Gate) {
		if g != (Gate{}) {
			c.Gates[gate] = c.Gates[gate].Add(g, 1)
		}
	}
	for name, g := range m.Gates() {
		count(name, Gate{Held: float64(g.Held), Closed: g.Closed.Seconds(), Wait: g.Wait.Seconds()})
	}
	r.omitStartup(c.Gates)
	for name, n := range m.Refusals() {
		count(name, Gate{Refused: float64(n)})
	}
	boxes, stages := m.Flow()
	for _, box := range boxes {
		s := box.Stats()
		waits := metrics.Histogram(s.WaitBuckets).Timing(s.WaitTotal.Seconds())
		waits.Count = float64(s.Received)
		c.Mailboxes[s.Name] = Mailbox{
			waits, float64(s.Enqueued), float64(s.Rejected - s.Replaced), float64(s.Waited), float64(s.Batches),
		}
		if s.Rejected > 0 && strings.HasPrefix(s.Name, "peer-") {
			for _, setting := range m.MailboxSettings(s.Name) {
				count(setting.Name, Gate{Refused: float64(s.Rejected)})
			}
		}
	}
	for _, stage := range stages {
		c.Stages[stage.Name()] = stage.Read()
	}
	return c
}

// omitStartup takes out the wait for the member's first leader, in which its own first proposal always takes part.
// Clients' calls that waited with it are still in the record of slow calls.
func (r *Ring) omitStartup(gates map[string]Gate) {
	const name = "no-leader"
	waited := gates[name]
	delete(gates, name)
	switch {
	case r.startup != nil && waited != *r.startup:
		gates[name] = waited.Add(*r.startup, -1)
	case r.startup == nil && metrics.Value(r.metrics.LeaderChanges) > 0:
		r.startup = &waited
	}
}
