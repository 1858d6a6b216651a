package rules

import (
	"cmp"
	"slices"
	"time"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/internal/condition"
	"sluice/internal/gates"
	"sluice/internal/text"
	"sluice/server/report"
	"sluice/server/report/counters"
	"sluice/tracing/metrics"
)

// The page colours its stages and mailboxes by the same thresholds.
const (
	// SlowAbove is a bound of the meters' buckets, so a maximum above it has really taken longer.
	SlowAbove = 131072 * time.Microsecond
	// StuckAbove is how long a batch or a queued message may take. Twice that is Bad.
	StuckAbove = 250 * time.Millisecond
	// TinyMailbox is the capacity up to which a full mailbox is normal.
	TinyMailbox = 16
	// FullMailboxShare is the fill level from which a mailbox counts as full. SluiceMailboxFull has both limits.
	FullMailboxShare = 0.9
)

// watchLagMax is the number of revisions by which a watcher may be behind.
const watchLagMax = 10000

// Own is a member's last ten seconds.
type Own struct {
	*report.Figures
	// Calls covers that time, and LatestCalls its second half.
	Calls, LatestCalls calls.Record
}

// rejections reports the gates that reject requests under overload.
func (o Own) rejections() (found []condition.Condition) {
	for _, r := range gates.Refusals {
		i := slices.IndexFunc(o.Gates, func(g report.Gate) bool { return g.Name == r.Gate && g.Refused > 0 })
		if i < 0 || r.Intended || r.Reported {
			continue
		}
		gate := r.Gate
		if r.Setting != "" && r.Setting != gate {
			gate += ", because of its " + r.Setting
		}
		found = append(found,
			condition.Rejecting.Warn("{member} rejects %.1f requests a second at the gate %s.", o.Gates[i].Refused, gate))
	}
	return found
}

func (o Own) lateWatchers() []condition.Condition {
	var lag int64
	for _, class := range o.Watch.Classes {
		lag = max(lag, class.Lag)
	}
	return condition.If(lag > watchLagMax, condition.Watchers.Warn("A watcher of {member} is %d revisions behind.", lag))
}

// delay returns a condition whose text ends with a duration.
func delay(level condition.Level, d time.Duration, format string, args ...any) condition.Condition {
	return condition.Slow.At(level, format, append(args, text.Duration(d))...).Ranked(d)
}

// delayOver is like delay for the upper bound of a bucket, whose lower bound is half of it.
func delayOver(upper time.Duration, format string, args ...any) condition.Condition {
	return delay(condition.Warn, upper/2, format, args...).Ranked(upper)
}

func (o Own) stages() (found []condition.Condition) {
	for _, s := range o.Stages {
		var inHand time.Duration
		for _, b := range o.Mailboxes {
			if b.Stage == s.Name {
				inHand = max(inHand, fromMicros(b.InHand))
			}
		}
		syncs, mean := cmp.Or(s.Fsync, new(report.Spread)), fromMicros(s.FsyncMean)
		slowDisk := isSlowDisk(metrics.Timing{Count: float64(syncs.Count), Seconds: float64(syncs.Count) * mean.Seconds()})
		slowNow := max(fromMicros(syncs.Worst), inHand) > SlowSync
		var c condition.Condition
		switch {
		case s.Name == "persist" && slowDisk && slowNow && inHand < max(2*mean, StuckAbove):
			c = delay(stuckLevel(inHand), mean, "The disk of {member} takes %s for a sync.")
			c = c.Ranked(max(fromMicros(syncs.Worst), inHand))
		case inHand > StuckAbove:
			c = delay(stuckLevel(inHand), inHand, "%s on {member} has been working on one batch for %s.", s.Name)
		case s.Name != "backend" && fromMicros(s.Service.Worst) > SlowAbove: // no request waits for the backend
			c = delayOver(fromMicros(s.Service.Worst), "%s on {member} has taken over %s for a batch.", s.Name)
		default:
			continue
		}
		if s.Name == "persist" {
			c = c.See(diskRunbook)
			if slowDisk || c.Level == condition.Bad {
				c.Cause = cause.Disk
			}
		}
		found = append(found, c)
	}
	return found
}

func (o Own) quorum() []condition.Condition {
	wait := fromMicros(o.Quorum.Worst)
	return condition.If(o.Raft.State == "leader" && wait > SlowAbove,
		delayOver(wait, "{member} has waited over %s for a quorum.").See("the-leader-waits-for-its-followers"))
}

func (o Own) mailboxes() (found []condition.Condition) {
	for _, b := range o.Mailboxes {
		fill := max(counters.Ratio(float64(b.Depth), float64(b.Capacity)),
			counters.Ratio(float64(b.Bytes), float64(b.BytesMax)))
		switch oldest := fromMicros(b.Oldest); {
		case b.Capacity > TinyMailbox && fill >= FullMailboxShare:
			found = append(found, condition.FullMailbox.Bad("Mailbox %s on {member} is full.", b.Name))
		case oldest > StuckAbove && (b.Name != "watch" || o.Watch.Streams > 0):
			wait := delay(stuckLevel(oldest), oldest, "A message in mailbox %s on {member} has waited for %s.", b.Name)
			found = append(found, wait.Ranked(oldest/2)) // below the stage that causes the wait
		}
	}
	return found
}

func stuckLevel(d time.Duration) condition.Level {
	if d > 2*StuckAbove {
		return condition.Bad
	}
	return condition.Warn
}

// calls reports a member whose clients keep failing or waiting. One burst is not enough.
func (o Own) calls() []condition.Condition {
	r, latest := o.Calls, o.LatestCalls
	const failedMin, slowMin, shareMin, ageMax = 3, 10, 0.1, 2.0
	keepsHappening := func(g calls.Group, countMin, all float64) bool {
		lately := latest.Total(g.Outcome).Count
		recent := lately > 0 && g.Age < max(ageMax, 2*r.Seconds/g.Count) // rare calls leave longer gaps
		return g.Count >= max(countMin, shareMin*all) && recent && g.Count > lately
	}
	share := func(g calls.Group, all float64) string { return Percent(min(g.Count/max(all, 1), 1)) }
	failed, all, kind := r.Total(calls.Failed), r.Count, "calls"
	if !keepsHappening(failed, failedMin, all) { // many reads must not hide that no write succeeds
		failed, all, kind = r.Total(calls.FailedWrite), r.Writes, "writes"
	}
	if keepsHappening(failed, failedMin, all) {
		return []condition.Condition{condition.Slow.Warn("%s of the %s to {member} fail, mostly with %s, after %s.",
			share(failed, all), kind, failed.Name, calls.Duration(failed.Seconds/failed.Count))}
	}
	slow := r.Total(calls.Slow)
	mean := slow.Seconds / max(slow.Count, 1)
	return condition.If(keepsHappening(slow, slowMin, r.Count) && mean > 2*StuckAbove.Seconds(),
		condition.Slow.Warn("%s of the calls to {member} are slow, and take %s on average.",
			share(slow, r.Count), calls.Duration(mean)))
}
