package autocompact

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"sluice/runtime/internal/worker"
)

const (
	interval = 500 * time.Millisecond
	// warnInterval spaces out the warnings about a retention that does not fit.
	warnInterval = time.Minute
	// noticeFor is how long a compaction is reported.
	noticeFor = 15 * time.Minute
)

// Member is what a Worker needs of a member.
type Member interface {
	DBSize() (total, inUse, quota int64)
	Leader() uint64
}

// Config connects a Worker to its member.
type Config struct {
	Retention time.Duration
	Member    Member
	Revisions func() (current, compacted int64)
	// Watched returns the oldest revision that a watcher on any member needs, or 0.
	Watched func() int64
	// Compact returns once this member has deleted the history.
	Compact func(ctx context.Context, revision int64) error
	// Announce tells the peers whether this member has compacted recently.
	Announce func(recent bool)
	Metrics  Metrics
}

// Metrics reports a Worker's actions.
type Metrics struct {
	count  prometheus.Counter
	recent prometheus.Gauge
}

// NewMetrics registers the metrics. They replace those of an earlier member with the same registry.
func NewMetrics(registry prometheus.Registerer) Metrics {
	m := Metrics{
		count: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "sluice_early_compactions_total", Help: "Compactions that this member began because the quota was near.",
		}),
		recent: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "sluice_early_compaction_recent", Help: "1 for 15 minutes after this member has compacted early.",
		}),
	}
	for _, c := range []prometheus.Collector{m.count, m.recent} {
		registry.Unregister(c)
		registry.MustRegister(c)
	}
	return m
}

// Worker carries out the core's plans.
type Worker struct {
	env worker.Env
	cfg Config

	// Owned by Run.
	core        core
	started     time.Time
	warnedAt    time.Time
	compactedAt time.Time // zero unless it is reported
}

// New returns the Worker of the member env.
func New(env worker.Env, cfg Config) *Worker {
	return &Worker{env: env, cfg: cfg, core: core{retention: cfg.Retention}, started: time.Now()}
}

// Run follows the database until the member stops.
func (w *Worker) Run(ctx context.Context) error {
	work, cancel := worker.UntilStop(ctx, w.env)
	defer cancel()
	return worker.Every(ctx, w.env, interval, func(context.Context) error {
		w.review(work)
		return nil
	})
}

func (w *Worker) review(ctx context.Context) {
	if !w.compactedAt.IsZero() && time.Since(w.compactedAt) >= noticeFor {
		w.cfg.Metrics.recent.Set(0)
		w.cfg.Announce(false)
		w.compactedAt = time.Time{}
	}
	_, inUse, quota := w.cfg.Member.DBSize()
	if quota <= 0 {
		return
	}
	r := reading{percent: int(min(100, 100*float64(inUse)/float64(quota)))}
	r.revision, r.compactRevision = w.cfg.Revisions()
	r.running = time.Since(w.started) // after the revision, so that it never seems older than it is
	if w.core.observe(r); w.cfg.Member.Leader() != w.env.ID {
		return
	}
	p := w.core.plan(r, w.cfg.Watched())
	fields := []zap.Field{zap.Int64("current-db-size-in-use-bytes", inUse), zap.Int64("quota-size-bytes", quota)}
	switch {
	case p.revision > 0:
		w.compact(ctx, p, append(fields, zap.Int64("revision", p.revision), zap.Int64("current-revision", r.revision)))
	case p.limit == byRetention && time.Since(w.warnedAt) >= warnInterval:
		w.warnedAt = time.Now()
		w.env.Log.Warn("the quota is near, but --auto-compaction-retention forbids a compaction",
			append(fields, zap.Duration("retention", w.cfg.Retention))...)
	}
}

func (w *Worker) compact(ctx context.Context, p plan, fields []zap.Field) {
	if p.limit != "" {
		fields = append(fields, zap.String("limited-by", string(p.limit)))
	}
	w.env.Log.Warn("compacting early because the quota is near", fields...)
	w.cfg.Metrics.count.Inc()
	w.cfg.Metrics.recent.Set(1)
	w.cfg.Announce(true)
	w.compactedAt = time.Now()
	if err := w.cfg.Compact(ctx, p.revision); err != nil && ctx.Err() == nil {
		w.env.Log.Warn("early compaction failed; it will be retried", append(fields, zap.Error(err))...)
	}
}
