package findings

import (
	"fmt"
	"time"

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/internal/text"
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

// Conditions returns what a member's own meters show.
func (f *Figures) Conditions(leader bool) []condition.Condition {
	return append(f.backlog(), f.delays(leader)...)
}

func (f *Figures) delays(leader bool) (found []condition.Condition) {
	slow := func(level condition.Level, d time.Duration, format string, args ...any) condition.Condition {
		return condition.Slow.At(level, format, append(args, text.Duration(d))...).Ranked(d)
	}
	// The meters know only the bucket of a maximum, whose lower bound is half of its upper one.
	over := func(upper time.Duration, format string, args ...any) condition.Condition {
		return slow(condition.Warn, upper/2, format, args...).Ranked(upper)
	}
	for _, s := range f.Stages {
		switch {
		case s.isSteadilySlowDisk():
			disk := slow(stuckLevel(s.InHand), s.FsyncMean, "The disk of {member} takes %s for a sync.")
			found = append(found, disk.See(diskRunbook).Ranked(max(s.Fsync, s.InHand)))
		case s.InHand > StuckAbove:
			stuck := slow(stuckLevel(s.InHand), s.InHand, "%s on {member} has been working on one batch for %s.", s.Name)
			if s.Name == "persist" { // calls may not wait for it, and then the advice names no cause
				stuck = stuck.See(diskRunbook)
			}
			found = append(found, stuck)
		case s.Name == "backend": // no request waits for it
		case s.Fsync > SlowAbove:
			found = append(found, over(s.Fsync, "An fsync of %s on {member} has taken over %s.", s.Name).See(diskRunbook))
		case s.Service > SlowAbove:
			found = append(found, over(s.Service, "%s on {member} has taken over %s for a batch.", s.Name))
		}
	}
	if leader && f.QuorumWait > SlowAbove {
		found = append(found, over(f.QuorumWait, "{member} has waited over %s for a quorum.").
			See("the-leader-waits-for-its-followers"))
	}
	for _, b := range f.Mailboxes {
		switch {
		case b.Capacity > TinyMailbox && b.Fill >= FullMailboxShare:
			found = append(found, condition.FullMailbox.Bad("Mailbox %s on {member} is full.", b.Name))
		case b.Oldest > StuckAbove:
			wait := slow(stuckLevel(b.Oldest), b.Oldest, "A message in mailbox %s on {member} has waited for %s.", b.Name)
			found = append(found, wait.Ranked(b.Oldest/2)) // below the stage that causes the wait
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

// SlowCalls reports a member whose clients keep failing or waiting. r covers the last seconds, and latest the end of
// that time. One burst is not enough.
func SlowCalls(r, latest calls.Record) []condition.Condition {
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

// Idle is the Summary of a cluster without load.
const Idle = "The cluster is idle."

// Summary describes the load of a cluster without findings.
func Summary(c Cluster) string {
	const busyMin = 0.3
	if _, many := calls.ManyRejected(c.Calls); many { // the rates would include rejected writes
		return "The members are healthy, but have rejected many attempts of their clients."
	}
	var reads, writes, busy float64
	var busiest string
	for _, m := range c.Members {
		if m.Figures == nil {
			continue
		}
		reads, writes = reads+m.Figures.Reads, max(writes, m.Figures.Writes) // every member applies every write
		for _, s := range m.Figures.Stages {
			if s.Busy >= busyMin && s.Busy > busy {
				busy, busiest = s.Busy, fmt.Sprintf(" The busiest stage is %s on %s, at %s.", s.Name, m.name(), Percent(s.Busy))
			}
		}
	}
	if reads+writes < 1 {
		return Idle
	}
	return fmt.Sprintf("%s and %s per second.%s", counted(writes, "write"), counted(reads, "read"), busiest)
}
