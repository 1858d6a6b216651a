package statuspage

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"sluice/internal/condition"
	"sluice/internal/mailboxes"
	"sluice/internal/text"
	"sluice/mailbox"
	"sluice/server/features/diagnosis/rules"
	"sluice/server/report"
	"sluice/server/report/counters"
	"sluice/tracing/metrics"
)

// longWindow and shortWindow are what rates and percentiles, and the recent maximums, cover.
const (
	longWindow  = 10 * time.Second
	shortWindow = 2 * time.Second
)

// figures returns those of this member at the end of a window. withKeys lets the quotas and conditions name keys, which
// must not reach a metrics URL.
func (p *Pipeline) figures(w counters.Window, withKeys bool) *report.Figures {
	f, long := p.cfg.State(), w.Last(longWindow).Total()
	f.At, f.Version, f.Build, f.Up = p.cfg.Now(), p.cfg.Version, p.cfg.Build, round(p.uptime().Seconds())
	f.Slow, f.Watch, f.Capacity = p.linked(f.Slow), p.watch(), p.capacity()
	f.Raft.Backlog, f.Latencies = metrics.Value(p.cfg.Metrics.Own.RaftBacklogBytes), w.End().Latencies
	rates{p.cfg, long, w.Last(shortWindow).Total(), w.End()}.fill(f)
	own := rules.Own{Figures: f, Calls: long.Calls, LatestCalls: w.Last(longWindow / 2).Total().Calls}
	f.Conditions = []condition.Condition{}
	all := append(p.cfg.Conditions.List(), own.Conditions()...)
	for _, c := range condition.About(text.Hex(p.cfg.Self), p.name(), all...) {
		if withKeys {
			c = c.Reveal()
		}
		if c.Kind == condition.Notice {
			f.Notices = append(f.Notices, c)
		} else {
			f.Conditions = append(f.Conditions, c)
		}
	}
	if f.Features != nil && !withKeys {
		for i := range f.Features.Quotas {
			f.Features.Quotas[i].Prefix = ""
		}
	}
	return f
}

// watch reads the gauges of the watchers.
func (p *Pipeline) watch() report.Watch {
	m := p.cfg.Metrics
	w := report.Watch{Streams: int(metrics.Value(m.WatchStreams)), Pending: int(metrics.Value(m.PendingEvents))}
	for _, class := range []string{"live", "future", "scanning", "blocked", "compacted"} {
		c := report.WatcherClass{Class: class, Watchers: int(metrics.Value(m.Own.WatchersBy.WithLabelValues(class)))}
		if class == "scanning" || class == "blocked" {
			c.Lag = int64(metrics.Value(m.Own.WatchLag.WithLabelValues(class)))
		}
		w.Classes = append(w.Classes, c)
	}
	return w
}

// rates turns the counters of the long and the short window into the documented figures.
type rates struct {
	cfg                Config
	long, short, total *counters.Counters
}

func (r rates) of(count float64) float64 { return round(counters.Ratio(count, r.long.Seconds)) }

func (r rates) fill(f *report.Figures) {
	long, m := r.long, r.cfg.Metrics
	f.Window, f.Reads, f.Writes, f.Load = round(long.Seconds), r.of(long.Ranges), r.of(long.Applied), &long.Load
	f.Quorum, f.Commit = spread(long.Quorum, r.short.Quorum), spread(long.Commit, r.short.Commit)
	f.Requests, f.Turns, f.Mailboxes, f.Stages = []report.Request{}, []report.Turns{}, []report.Mailbox{}, []report.Stage{}
	for name, took := range long.Methods {
		f.Requests = append(f.Requests,
			report.Request{Method: name, Rate: r.of(took.Count), Took: spread(took, r.short.Methods[name])})
	}
	slices.SortFunc(f.Requests, func(a, b report.Request) int {
		return cmp.Or(cmp.Compare(b.Took.Count, a.Took.Count), cmp.Compare(a.Method, b.Method))
	})
	for _, t := range m.Turns() {
		f.Turns = append(f.Turns, report.Turns{Name: t.Name, Waiting: t.Waiting, Bytes: t.Bytes, Clients: t.Clients})
	}
	gates := m.Gates()
	for name := range r.total.Gates {
		gates[name] = mailbox.GateStats{Waiting: gates[name].Waiting} // a gate that only refuses is not yet in the map
	}
	boxes, stages := m.Flow()
	for _, box := range boxes {
		s := box.Stats()
		if spec, _ := mailboxes.Lookup(s.Name); !spec.Background {
			if spec.Stage == "" || spec.Stage == mailboxes.NoStage {
				spec.Stage = s.Name
			}
			f.Mailboxes = append(f.Mailboxes, r.mailbox(s, spec.Stage))
		}
	}
	for _, stage := range stages {
		f.Stages = append(f.Stages, r.stage(stage.Name()))
	}
	f.Gates = []report.Gate{}
	for _, name := range slices.Sorted(maps.Keys(gates)) {
		g := long.Gates[name]
		shown := report.Gate{
			Name: name, Waiting: gates[name].Waiting, Held: r.of(g.Held), Closed: min(r.of(g.Closed), 1),
			Queue: r.of(g.Wait), Refused: r.of(g.Refused),
		}
		if r.cfg.Settings != nil {
			shown.Limit, _ = r.cfg.Settings.Get(name)
		}
		f.Gates = append(f.Gates, shown)
	}
}

func (r rates) mailbox(now mailbox.Stats, stage string) report.Mailbox {
	long := r.long.Mailboxes[now.Name]
	b := report.Mailbox{
		Name: now.Name, Stage: stage, Depth: now.Depth, Capacity: now.Capacity, Bytes: now.Bytes, BytesMax: now.BytesMax,
		HighWater: now.HighWater, Oldest: micros(now.Oldest.Seconds()), InHand: micros(now.InHand.Seconds()),
		Rate: r.of(long.Enqueued), Rejected: r.of(long.Rejected), Blocked: r.of(long.Blocked),
		Batch: round(counters.Ratio(long.Count, long.Batches)), Wait: spread(long.Timing, r.short.Mailboxes[now.Name].Timing),
	}
	for _, setting := range r.cfg.Metrics.MailboxSettings(now.Name) {
		b.Setting = strings.TrimSpace(b.Setting + " " + setting.Name + "=" + setting.Text)
	}
	return b
}

func (r rates) stage(name string) report.Stage {
	long, short := r.long.Stages[name], r.short.Stages[name]
	s := report.Stage{
		Name: name, Batches: r.of(long.Batches.Count), Items: r.of(long.Items), Bytes: r.of(long.Bytes),
		Busy: min(r.of(long.Batches.Seconds), 1), Batch: round(counters.Ratio(long.Items, long.Batches.Count)),
		Service: spread(long.Batches, short.Batches),
	}
	if r.total.Stages[name].Sync.Count > 0 {
		s.Write, s.Fsync = new(spread(long.Write, short.Write)), new(spread(long.Sync, short.Sync))
		s.FsyncMean = micros(long.Sync.Mean())
	}
	return s
}

func spread(long, short metrics.Timing) report.Spread {
	h := long.Histogram()
	return report.Spread{
		Count: h.Total(), P50: round(h.Quantile(0.5)), P99: round(h.Quantile(0.99)), Worst: short.Histogram().Quantile(1),
	}
}

// round leaves three digits, which is more than the buckets know.
func round(v float64) float64 {
	switch {
	case v >= 100:
		return math.Round(v)
	case v >= 1:
		return math.Round(v*10) / 10
	}
	return math.Round(v*1000) / 1000
}

func micros(seconds float64) float64 { return round(1e6 * seconds) }
