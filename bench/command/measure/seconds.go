package measure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/load/builtin"
	"sluice/bench/report/chart"
	"sluice/bench/report/page"
	"sluice/bench/report/term"
)

// checkDuration validates --duration, and lifts the limit on operations for it.
func (o *options) checkDuration(f *flags.Set) error {
	switch {
	case !f.Given("duration"):
		return nil
	case f.Given("ops"):
		return errors.New("give either --duration or --ops")
	case o.spec.Duration < time.Second:
		return errors.New("--duration must be at least 1s")
	case o.spec.Rate > 0 && o.spec.Rate*o.spec.Duration.Seconds() < 1:
		return errors.New("no operation is due within --duration at this --rate")
	}
	o.spec.Ops = math.MaxInt
	return nil
}

// fit keeps a run within the database quota. It limits the operations of a timed run, whose number is not known
// beforehand, and refuses any other run that is too large for a running cluster.
func (t *target) fit(ctx context.Context, w builtin.Workload) (builtin.Spec, error) {
	growth := func(ops int) float64 {
		spec := t.spec
		spec.Ops = ops
		return t.session.Growth(w, spec)
	}
	spec := t.spec
	if spec.Duration == 0 {
		return spec, t.remote.CheckQuota(ctx, t.session.Cluster, growth(spec.Ops))
	}
	opsMin := spec.Clients
	if spec.Speed > 0 { // the clients of a paced replay are only an upper bound
		opsMin = 1
	}
	for _, d := range t.daemons {
		room, each := t.remote.Room(ctx, t.session.Cluster, d.Client)-growth(0), growth(1)-growth(0)
		if each > 0 && room/each < float64(spec.Ops) {
			spec.Ops = max(opsMin, int(room/each))
		}
	}
	remedy := "Reduce --keys or --size, or compact the cluster"
	if t.replay.recording != nil {
		remedy = "Replay on temporary members, or compact the cluster"
	}
	return spec, t.remote.CheckRoom(ctx, t.session.Cluster, growth(opsMin), remedy)
}

// secondLine describes one second of a run.
func secondLine(workload string, s builtin.Second) string {
	line := fmt.Sprintf("%s %4.0f s %8.0f ops/s   p50 %8s   p99 %8s", workload, s.End, s.Rate, span(s.P50), span(s.P99))
	if s.Failed > 0 {
		line += fmt.Sprintf("   %d failed", s.Failed)
	}
	return line
}

// warnings says what the figures of a timed run leave out.
func (r Run) warnings() (all []string) {
	if r.Failed > 0 {
		all = append(all, fmt.Sprintf("%s: the throughput leaves out %s. Their latency lasts until they failed.",
			r.Workload, term.Count(r.Failed, "failed request")))
	}
	if r.Restarted {
		all = append(all, r.Workload+": a member restarted, so the servers' costs are unknown.")
	}
	if r.EndedEarly {
		all = append(all, r.Workload+": the run ended early, because more writes might have filled the database quota.")
	}
	return all
}

// drawSeconds adds a section with throughput and latency over time.
func (r Run) drawSeconds(p *page.Page) {
	if len(r.Seconds) < 2 {
		return
	}
	var ends []float64
	rates := []chart.Series{{Name: "succeeded"}, {Name: "failed"}}
	latencies := []chart.Series{{Name: "p50"}, {Name: "p99"}}
	for _, s := range r.Seconds {
		ends = append(ends, s.End)
		rates[0].Y, rates[1].Y = append(rates[0].Y, s.Rate), append(rates[1].Y, float64(s.Failed))
		for i, micros := range []float64{s.P50, s.P99} {
			latencies[i].Y = append(latencies[i].Y, cmp.Or(micros/1000, math.NaN()))
		}
	}
	if r.Failed == 0 {
		rates = rates[:1]
	}
	title := "Each second of " + r.Workload
	p.Section(title, "A request counts in the second in which it ended. A second without responses has no latency.")
	p.Drawing(title,
		chart.Timeline{Title: "Throughput of " + r.Workload, Unit: "ops/s", Seconds: ends, Series: rates},
		chart.Timeline{Title: "Latency of " + r.Workload, Unit: "ms", Seconds: ends, Series: latencies})
}
