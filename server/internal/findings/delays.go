package findings

import (
	"fmt"
	"time"
)

// The page colours its stages and mailboxes by the same thresholds.
const (
	// SlowAbove is a bound of the meters' buckets, so a maximum above it has really taken longer.
	SlowAbove = 131072 * time.Microsecond
	// StuckAbove is how long a batch or a queued message may take. Twice that is Bad.
	StuckAbove = 250 * time.Millisecond
	// TinyMailbox is the capacity up to which a full mailbox is normal.
	TinyMailbox = 4
	// FullMailboxShare is the fill level from which a mailbox counts as full.
	FullMailboxShare = 0.95
)

// delays returns the findings about the stages and mailboxes of a member with figures.
func (m Member) delays() (found []Finding) {
	say := func(level Level, rank time.Duration, runbook, text string) {
		found = append(found, Finding{Level: level, Kind: Slow, Text: text, Runbook: runbook, delay: rank})
	}
	for _, s := range m.Figures.Stages {
		stage := s.Name + " on " + m.name()
		switch {
		case s.InHand > StuckAbove:
			say(stuckLevel(s.InHand), s.InHand, runbookSlow,
				stage+" has been working on one batch for "+Duration(s.InHand)+".")
		case s.Name == "backend": // no request waits for it
		case s.Fsync > SlowAbove:
			say(Warn, s.Fsync, runbookDisk, "An fsync of "+stage+" takes up to "+Duration(s.Fsync)+".")
		case s.Service > SlowAbove:
			say(Warn, s.Service, runbookSlow, stage+" takes up to "+Duration(s.Service)+" for a batch.")
		}
	}
	if wait := m.Figures.QuorumWait; m.Leader && wait > SlowAbove {
		say(Warn, wait, runbookFollowers, m.name()+" waits up to "+Duration(wait)+" for a quorum.")
	}
	for _, b := range m.Figures.Mailboxes {
		box := b.Name + " on " + m.name()
		switch {
		case b.Capacity > TinyMailbox && b.Fill >= FullMailboxShare:
			found = append(found,
				Finding{Level: Bad, Kind: FullMailbox, Text: "Mailbox " + box + " is full.", Runbook: runbookSlow})
		case b.Oldest > StuckAbove: // ranked below the stage that causes the wait
			say(stuckLevel(b.Oldest), b.Oldest/2, runbookSlow,
				"A message in mailbox "+box+" has waited for "+Duration(b.Oldest)+".")
		}
	}
	return found
}

func stuckLevel(d time.Duration) Level {
	if d > 2*StuckAbove {
		return Bad
	}
	return Warn
}

// Summary describes the load of a cluster without findings.
func Summary(c Cluster) string {
	const busyMin = 0.3
	var reads, writes, busy float64
	var wait time.Duration
	var busiest string
	for _, m := range c.Members {
		if m.Figures == nil {
			continue
		}
		reads, writes = reads+m.Figures.Reads, max(writes, m.Figures.Writes) // every member applies every write
		for _, b := range m.Figures.Mailboxes {
			wait = max(wait, b.WaitP99)
		}
		for _, s := range m.Figures.Stages {
			if s.Busy >= busyMin && s.Busy > busy {
				busy, busiest = s.Busy, fmt.Sprintf(" The busiest stage is %s on %s, at %s.", s.Name, m.name(), Percent(s.Busy))
			}
		}
	}
	if reads+writes < 1 {
		return "The cluster is idle."
	}
	return fmt.Sprintf("No stalls: %s and %s per second. The p99 wait is at most %s in every mailbox.%s",
		counted(writes, "write"), counted(reads, "read"), Duration(wait), busiest)
}
