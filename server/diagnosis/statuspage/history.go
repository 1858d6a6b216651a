package statuspage

import (
	"slices"
	"sync"
	"time"

	"sluice/internal/calls"
	"sluice/internal/clientapi"
	"sluice/internal/mailboxes"
	"sluice/server/diagnosis/advice"
	"sluice/tracing"
	"sluice/tracing/metrics"
)

// historyMax is the number of readings, one per sampleEvery, that the advice is based on.
const historyMax = 60

// history keeps the last minute's readings of the meters that the advice needs.
type history struct {
	metrics *metrics.Metrics
	tracer  *tracing.Tracer // may be nil
	cpu     *tracing.CPUMeter
	uptime  func() time.Duration

	mu          sync.Mutex      // guards the fields below: Run and SettingsChanged write, requests read
	readings    []advice.Meters // oldest first
	records     []calls.Record  // likewise; no change of a setting or the leader clears them
	behind, lag float64         // see advice.Meters
	leaders     float64         // changes of the leader up to the newest reading
}

// sample adds a reading and drops the oldest.
func (h *history) sample() {
	h.mu.Lock()
	defer h.mu.Unlock()
	lagOf := func(class string) float64 { return metrics.Value(h.metrics.Own.WatchLag.WithLabelValues(class)) }
	if lag := max(lagOf("blocked"), lagOf("scanning")); lag > 0 {
		h.behind, h.lag = h.behind+sampleEvery.Seconds(), h.lag+lag*sampleEvery.Seconds()
	}
	if len(h.readings) == historyMax {
		h.readings = slices.Delete(h.readings, 0, 1)
	}
	h.readings = append(h.readings, h.read(h.cpu.Sample()))
	h.records = append(h.records[max(len(h.records)+1-historyMax, 0):], h.readings[len(h.readings)-1].Calls)
	// The waits under the old leader would be blamed on the new one. The records keep those for the election.
	leaders := metrics.Value(h.metrics.LeaderChanges)
	if leaders != h.leaders {
		h.readings = slices.Clone(h.readings[max(len(h.readings)-2, 0):])
	}
	h.leaders = leaders
}

// calls returns the record of about the last n samples.
func (h *history) calls(n int) calls.Record {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.tracer == nil || len(h.records) == 0 {
		return calls.Record{}
	}
	return h.tracer.Calls().Record.Since(h.records[max(len(h.records)-n, 0)])
}

// restart forgets everything before now.
func (h *history) restart() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.readings = []advice.Meters{h.read(h.cpu.Read())}
}

// report returns the meters since the member's start, and those of the recent load.
func (h *history) report() (totals, recent advice.Meters) {
	h.mu.Lock()
	totals = h.read(h.cpu.Read())
	readings := append(slices.Clone(h.readings), totals)
	h.mu.Unlock()
	return totals, advice.UnderLoad(readings)
}

func (h *history) read(cpu tracing.CPU) advice.Meters {
	m := advice.Meters{
		Seconds: h.uptime().Seconds(), CPU: cpu, Quorum: timing(h.metrics.Own.RaftQuorum.Read()),
		Mailboxes: map[string]advice.Timing{}, Stages: map[string]advice.Stage{}, Gates: map[string]advice.Gate{},
		Blame: h.metrics.Trace.Blame(), Paused: timing(metrics.DurationsReading(h.metrics.Trace.Paused.Read())),
		Behind: h.behind, Lag: h.lag,
	}
	h.readCalls(&m)
	boxes, stages := h.metrics.Flow()
	for _, box := range boxes {
		s := box.Stats()
		if spec, _ := mailboxes.Lookup(s.Name); !spec.Background && !spec.PerPeer() {
			m.Mailboxes[s.Name] = advice.Timing{Count: float64(s.Received), Seconds: s.WaitTotal.Seconds()}
		}
	}
	for _, stage := range stages {
		r := stage.Read()
		disk := timing(r.Sync)
		disk.Seconds += r.Write.Sum.Seconds()
		m.Stages[r.Name] = advice.Stage{
			Batches: timing(r.Service), Disk: disk, Items: float64(r.Items), Bytes: float64(r.Bytes),
		}
	}
	for name, g := range readGates(h.metrics) {
		if g.Held > 0 || g.refused > 0 {
			m.Gates[name] = advice.Gate{
				Held: float64(g.Held), Closed: g.Closed.Seconds(), Wait: g.Wait.Seconds(), Refused: float64(g.refused),
			}
		}
	}
	return m
}

func (h *history) readCalls(m *advice.Meters) {
	if h.tracer != nil {
		c := h.tracer.Calls()
		m.Calls, m.Reads = c.Record, advice.Timing{Count: c.Reads, Seconds: c.ReadSeconds}
		m.Writes = advice.Timing{Count: c.Writes, Seconds: c.WriteSeconds}
		return
	}
	for _, r := range h.metrics.Requests() {
		t, sum := timing(r.Took), &m.Reads
		if clientapi.IsWrite(r.Method) {
			sum = &m.Writes
		}
		sum.Count, sum.Seconds = sum.Count+t.Count, sum.Seconds+t.Seconds
	}
}

func timing(r metrics.DurationsReading) advice.Timing {
	return advice.Timing{Count: float64(buckets(r.Counts[:]).total()), Seconds: r.Sum.Seconds()}
}
