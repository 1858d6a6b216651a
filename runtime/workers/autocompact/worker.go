package autocompact

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"sluice/internal/meter"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
)

const (
	interval = 100 * time.Millisecond
	// followerDelay lets the leader go first, so that members that are equally full do not all compact.
	followerDelay = 2 * interval
	// restFactor is how much longer than a fruitless plan the worker waits for the next.
	restFactor   = 20
	warnInterval = time.Minute      // between warnings about a retention that does not fit
	noticeFor    = 15 * time.Minute // how long a compaction is reported
)

// Config connects a Worker to its member.
type Config struct {
	Retention func() time.Duration
	Store     *apply.Stage
	Size      func() (total, inUse, quota int64)
	// Role says whether the member is an unfenced voter, which would raise NOSPACE, and whether it leads.
	Role func() (counts, leads bool)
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
	return Metrics{
		count: meter.Counter(registry, "sluice_early_compactions_total",
			"Compactions that this member began because the quota was near."),
		recent: meter.Gauge(registry, "sluice_early_compaction_recent",
			"1 for 15 minutes after this member has compacted early."),
	}
}

func isNoSpace(a *pb.AlarmMember) bool { return a.Alarm == pb.AlarmType_NOSPACE }

// Run carries out the core's plans until the member stops.
func Run(ctx context.Context, env worker.Env, cfg Config) error {
	work, cancel := worker.UntilStop(ctx, env)
	defer cancel()
	c, started := core{}, time.Now()
	var restUntil, dueAt, warnedAt, compactedAt time.Time
	return worker.Every(ctx, env, interval, func(context.Context) error {
		if !compactedAt.IsZero() && time.Since(compactedAt) >= noticeFor {
			cfg.Metrics.recent.Set(0)
			cfg.Announce(false)
			compactedAt = time.Time{}
		}
		r := reading{revision: cfg.Store.Revision(), noSpace: slices.ContainsFunc(cfg.Store.Tables().Alarms, isNoSpace)}
		r.total, r.inUse, r.quota = cfg.Size()
		c.retention = cfg.Retention()
		now := time.Now() // after the revision, so that it never seems older than it is
		r.running = now.Sub(started)
		counts, leads := cfg.Role()
		if !c.observe(r) || !counts || now.Before(restUntil) {
			return nil
		}
		view := cfg.Store.View()
		revision, limit := c.plan(view.KV, cfg.Watched())
		view.Release()
		log := env.Log.WithLazy(zap.Int64("current-db-size-bytes", r.total),
			zap.Int64("current-db-size-in-use-bytes", r.inUse), zap.Int64("quota-size-bytes", r.quota))
		switch {
		case revision == 0:
			restUntil = now.Add(restFactor * time.Since(now))
			if limit == "retention" && now.Sub(warnedAt) >= warnInterval {
				warnedAt = now
				log.Warn("the quota is near, but --auto-compaction-retention forbids a compaction",
					zap.Duration("retention", c.retention))
			}
		case !leads && now.Sub(dueAt) > 2*followerDelay:
			dueAt, restUntil = time.Now(), time.Now().Add(followerDelay)
		default:
			log.Warn("compacting early because the quota is near", zap.Int64("revision", revision),
				zap.Int64("current-revision", r.revision), zap.String("limited-by", limit))
			cfg.Metrics.count.Inc()
			cfg.Metrics.recent.Set(1)
			cfg.Announce(true)
			compactedAt = now
			if err := cfg.Compact(work, revision); err != nil && work.Err() == nil {
				restUntil = time.Now().Add(env.Election)
				log.Warn("early compaction failed; it will be retried", zap.Error(err))
			}
		}
		return nil
	})
}
