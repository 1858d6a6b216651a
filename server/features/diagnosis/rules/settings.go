package rules

import (
	"slices"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/internal/gates"
	"sluice/runtime/settings"
	"sluice/server/report/counters"
)

// unit is what waits at a gate. It decides how the gate's meters translate into a share of the request time.
type unit int

const (
	requests unit = iota // each member holds its own clients' requests
	entries              // each member holds the entries of all clients
	messages             // batches of entries, left behind in a mailbox by a batch limit
	senders              // a whole stage waits for room in the next one's mailbox
)

// limit is a gate whose setting can be raised.
type limit struct {
	setting string
	unit    unit
	mailbox string // for messages
	// stage receives from the mailbox, if that holds batches. While such a mailbox is full, its sender's next batch
	// grows, so it costs time only while the stage is idle.
	stage string
	// trade is what raising the limit costs, if a small value holds requests back even while the stage is busy.
	trade string
}

// watchTrade applies to the watch mailbox. While that is full, no write is applied. With room, writes finish at their
// own pace and the watchers fall behind.
const watchTrade = "A larger value gives writers more throughput, and lets watchers lag more. " +
	"Keep this one if that trade is intended."

// tradeShare is the part of the time for which a limit with a trade must be reached to count as the bottleneck.
const tradeShare = 0.3

// throttles reports whether a limit with a trade has been tightened on m, and holds requests back.
func (l limit) throttles(m Member) bool {
	return l.trade != "" && belowDefault(l.setting, m) &&
		counters.Ratio(m.Meters.Gates[l.setting].Closed, m.Meters.Seconds) >= tradeShare
}

// limits lists the gates from the far end of the pipeline to the near end. A closed gate backs work up into the gates
// before it, so of two gates that hold about as much, the one listed first is the cause.
var limits = []limit{
	{setting: "batch-watch", unit: senders},
	{setting: "mailbox-watch", unit: senders, stage: "watch", trade: watchTrade},
	{setting: "mailbox-watch-bytes", unit: senders, stage: "watch", trade: watchTrade},
	{setting: "mailbox-expire", unit: senders, stage: "expire"},
	{setting: "batch-expire", unit: senders},
	{setting: "batch-apply", unit: messages, mailbox: "apply"},
	{setting: "mailbox-apply", unit: entries, stage: "apply"},
	{setting: "batch-persist-bytes", unit: entries},
	{setting: "batch-persist", unit: messages, mailbox: "persist"},
	{setting: "mailbox-persist", unit: entries, stage: "persist"},
	{setting: "batch-replicate", unit: messages, mailbox: "replicate-intake"},
	{setting: "mailbox-replicate", unit: senders, stage: "replicate"},
	{setting: "raft-uncommitted-bytes"},
	{setting: "flight-bytes"},
	{setting: "batch-propose"},
	{setting: "batch-propose-bytes"},
	{setting: "mailbox-propose"},
	{setting: "mailbox-propose-bytes"},
	{setting: "mailbox-system"},
	{setting: "mailbox-system-bytes"},
	{setting: "read-budget-bytes"},
}

// share estimates the part of the request time that is spent at a gate, and names the member where most of it is.
func (c *cluster) share(l limit) (Member, float64) {
	m, share := c.worst(func(m Member) float64 {
		g := m.Meters.Gates[l.setting]
		if !l.throttles(m) { // the rest of the wait would be spent in the mailbox instead
			idle := max(g.Closed-m.Meters.Stages[l.stage].Batches.Seconds, 0)
			g.Wait, g.Closed = g.Wait*counters.Ratio(idle, g.Closed), idle
		}
		switch l.unit {
		case messages:
			return counters.Ratio(counters.Ratio(g.Wait, m.Meters.Mailboxes[l.mailbox].Count), c.requests.Mean())
		case senders:
			return counters.Ratio(g.Closed, m.Meters.Seconds)
		}
		return counters.Ratio(g.Wait, c.requests.Seconds)
	})
	if l.unit == requests {
		share = counters.Ratio(c.total(l.setting).Wait, c.requests.Seconds)
	}
	return m, min(share, 1)
}

// gates recommends raising the limit that holds up requests the most, unless that would only move the queue.
func (c *cluster) gates() (best *diagnosis) {
	var bestShare float64
	for _, l := range limits {
		m, share := c.share(l)
		least := significant
		if belowDefault(l.setting, m) {
			least = significantTight
		}
		if r := c.resource(); r != "" && r != cause.CPU { // small batches cost CPU time, but explain no other cause
			least = max(least, c.suspects[0].share/3)
		}
		if share < least || share < 1.5*bestShare || c.onlyMovesQueue(l, m) || c.hasGrown(l, m) {
			continue
		}
		d := c.raise(l.setting, m)
		if d == nil {
			continue
		}
		g := m.Meters.Gates[l.setting]
		if l.unit != senders {
			d.note("Waiting at this limit takes %s of the request time.", percent(share))
		}
		d.note("On %s, work was waiting at it %s of the time.",
			m.Name, percent(counters.Ratio(g.Closed, m.Meters.Seconds)))
		if wal := m.Meters.Stages["persist"]; wal.Disk.Count > 0 && l.setting != "read-budget-bytes" {
			d.note("A WAL sync on %s covers %.1f entries on average.", m.Name, wal.Items/wal.Disk.Count)
		}
		if l.trade != "" {
			d.note("%s", l.trade)
		}
		best, bestShare = d, share
	}
	return best
}

// hasGrown reports whether a long link has widened the default flight-bytes. A larger value would be a fixed limit, and
// probably a lower one.
func (c *cluster) hasGrown(l limit, m Member) bool {
	const longLinkSeconds = 0.02
	current, _ := value(l.setting, m)
	return l.setting == "flight-bytes" && current == settings.MustLookup(l.setting).DefaultNumber() &&
		c.quorumWait() >= longLinkSeconds
}

// efficientSyncBytes is the size of a WAL write from which larger batches save next to nothing.
const efficientSyncBytes = 256 << 10

// onlyMovesQueue reports whether a gate is closed because a disk or CPU behind it is saturated. A limit that keeps
// batches small saturates them too, by the fixed cost of each batch, and raising such a limit does help. A
// mailbox of batches makes them larger instead.
func (c *cluster) onlyMovesQueue(l limit, m Member) bool {
	r := c.resource()
	if r == "" || r == cause.Network || l.throttles(m) || l.setting == "flight-bytes" && c.waitsForSyncs(m) {
		return false
	}
	wal := m.Meters.Stages["persist"]
	return l.stage != "" || !belowDefault(l.setting, m) ||
		l.setting != "read-budget-bytes" && counters.Ratio(wal.Bytes, wal.Disk.Count) >= efficientSyncBytes
}

// waitsForSyncs reports whether the fixed cost of a sync is a member's main cost, so that each sync could cover more
// writes. A busy WAL does not show that, because a lack of bandwidth keeps it busy too. The database writer moves the
// same bytes in large transactions, so if it is often idle, the disk and the CPUs could move more. A WAL that is never
// idle may be on a disk of its own, about which the writer says nothing.
func (c *cluster) waitsForSyncs(m Member) bool {
	const walBusyMax, othersBusyMax = 0.9, 2.0 / 3
	busy := m.Meters.DiskBusy()
	return busy >= saturated/2 && busy < walBusyMax && max(m.Meters.Busy("backend"), c.ownCPU()) < othersBusyMax &&
		c.windowLimitsSyncs(m)
}

// windowLimitsSyncs reports whether the flight-bytes of writer is what keeps the syncs of all metered members small. It
// is not if a sync covers more than one window, or if a member's WAL has a backlog. Then several members take writes,
// or one disk is slower than the others, and more throughput would leave it further behind.
func (c *cluster) windowLimitsSyncs(writer Member) bool {
	const margin = 1.25 // for entry headers and other members' occasional writes
	window, _ := value("flight-bytes", writer)
	return !slices.ContainsFunc(c.members, func(m Member) bool {
		wal := m.Meters.Stages["persist"]
		inFlight := max(float64(window), counters.Ratio(wal.Bytes, wal.Items)) // a single request may exceed the window
		backlog := max(m.Meters.Gates["raft-unsynced-bytes"].Closed, m.Meters.Gates["batch-persist-bytes"].Closed)
		return counters.Ratio(wal.Bytes, wal.Disk.Count) > margin*inFlight ||
			counters.Ratio(backlog, m.Meters.Seconds) >= significant
	})
}

// efficientBatch is the number of requests from which a larger proposal batch saves next to nothing.
const efficientBatch = 32

// smallBatches recommends larger proposal batches when a limit splits many of them and no disk or network is
// saturated. Requests wait only briefly at such a limit, but every batch costs CPU time on every member.
func (c *cluster) smallBatches() *diagnosis {
	if r := c.resource(); r != "" && r != cause.CPU {
		return nil
	}
	for _, name := range []string{"batch-propose", "batch-propose-bytes", "mailbox-propose", "mailbox-propose-bytes"} {
		m, held := c.worst(func(m Member) float64 { return m.Meters.Gates[name].Held })
		propose := m.Meters.Stages["propose"]
		size, share := counters.Ratio(propose.Items, propose.Batches.Count), counters.Ratio(held, propose.Items)
		if share < 2*significant || size >= efficientBatch || !belowDefault(name, m) ||
			counters.Ratio(propose.Bytes, propose.Batches.Count) >= efficientSyncBytes {
			continue
		}
		if d := c.raise(name, m); d != nil {
			d.note("On %s, this limit kept %s of the writes out of a batch. A batch has "+
				"%.1f requests on average, and every batch costs CPU time.", m.Name, percent(share), size)
			return d
		}
	}
	return nil
}

// refusedShare is the part of the requests from which refusals matter.
const refusedShare = 0.02

// refusals names a limit that rejects many requests, or that drops messages to peers.
func (c *cluster) refusals() *diagnosis {
	return c.refusalsFrom(max(requestsMin, refusedShare*c.writes.Count))
}

func (c *cluster) refusalsFrom(least float64) *diagnosis {
	const peerLog = "mailbox-peer-log"
	for _, r := range append(slices.Clone(gates.Refusals), gates.Refusal{Gate: peerLog, Setting: peerLog}) {
		m, _ := c.worst(func(m Member) float64 { return m.Meters.Gates[r.Gate].Refused })
		refused, what := c.total(r.Gate).Refused, "requests were rejected"
		d := &diagnosis{kind: cause.Setting, setting: r.Setting, members: []string{m.Name}}
		d.setAge(c.record.Total(calls.Refused).Age, 0)
		switch {
		case r.Setting == "memory-limit" && refused >= min(least, 3): // such a request fails however often it is tried
			d.fact = stating("the memory limit of %s %s large responses", m.Name, verb{"rejects", "rejected"})
			d.cure = "Read fewer keys at a time, or give that member more memory and restart it."
		case refused < least || r.Setting == "":
			continue
		case r.Intended:
			d.fact = stating("a rule of admission-shares %s the bottleneck", is)
			d.cure = "If that is not intended, relax the rule."
			if r.Gate != "share-keys-max" && r.Gate != "share-bytes-max" { // the finding about the quota names those
				c.nameRule(d)
			}
		case (r.Gate == "commit-apply-gap" || r.Gate == peerLog) && !belowDefault(r.Gate, m):
			// At their defaults, these signal a member that has fallen behind, which a longer queue does not cure.
			continue
		default:
			d = c.raise(r.Gate, m)
			if d == nil {
				continue
			}
		}
		if r.Gate == peerLog {
			what = "batches of entries for peers were dropped"
		}
		d.note("%.0f %s at the gate %s, most of them on %s.", refused, what, r.Gate, m.Name)
		return d
	}
	return nil
}

// revocations recommends a higher revoke-rate when expired leases queue for more than a second.
func (c *cluster) revocations() *diagnosis {
	m, closed := c.worst(func(m Member) float64 { return m.Meters.Gates["revoke-rate"].Closed })
	if closed < 1 {
		return nil
	}
	d := c.raise("revoke-rate", m)
	if d != nil {
		d.note("For %s, an average of %.0f expired leases were waiting to be revoked on %s.",
			duration(closed), m.Meters.Gates["revoke-rate"].Wait/closed, m.Name)
	}
	return d
}

// backendCommits recommends larger database transactions when the writer commits small ones without pause. No request
// waits for those commits, but they compete with the WAL for the disk and the CPU.
func (c *cluster) backendCommits() *diagnosis {
	m, busy := c.worst(func(m Member) float64 { return m.Meters.Busy("backend") })
	if busy < 0.5 {
		return nil
	}
	commits := m.Meters.Stages["backend"].Batches
	rate := counters.Ratio(commits.Count, m.Meters.Seconds)
	for _, name := range []string{"backend-batch-limit", "backend-batch-interval"} {
		if usual := 1e9 / float64(settings.MustLookup("backend-batch-interval").DefaultNumber()); rate < 3*usual ||
			!belowDefault(name, m) {
			continue
		}
		if d := c.raise(name, m); d != nil {
			d.note("The database writer on %s commits %.0f times a second and is busy "+
				"%s of the time.", m.Name, rate, percent(busy))
			return d
		}
	}
	return nil
}

// linger recommends turning batch-persist-linger back on when writes wait for two slow syncs instead of one.
func (c *cluster) linger() *diagnosis {
	const name, syncMin = "batch-persist-linger", 3e-3 // persist does not linger after faster syncs
	for _, m := range c.members {
		sync := m.Meters.Sync()
		if v, _ := value(name, m); v != 0 || !m.Leader || sync < syncMin || c.writes.Mean() < 1.7*sync {
			continue
		}
		if d := c.raise(name, m); d != nil && m.Meters.DiskBusy() >= saturated {
			d.note("A write takes %s, or %.1f WAL syncs of %s on %s. Clients just miss "+
				"a sync and wait for the next.", duration(c.writes.Mean()), c.writes.Mean()/sync, duration(sync), m.Name)
			return d
		}
	}
	return nil
}

// raise recommends the default for a setting that is below it on m, and otherwise four times the value. The command
// changes every member, so it never recommends less than another member has. It returns nil at the maximum.
// It stays within every member's memory limit.
func (c *cluster) raise(name string, m Member) *diagnosis {
	spec := settings.MustLookup(name)
	current, known := value(name, m)
	_, most := spec.Bounds()
	if !known || current >= most {
		return nil
	}
	next, why := min(4*current, most), ""
	if belowDefault(name, m) {
		next, why = spec.DefaultNumber(), ", the default"
	}
	if next == 0 {
		why += " (no limit)"
	}
	for _, other := range c.members {
		if v, _ := value(name, other); next != 0 && v > next && v <= most {
			next, why = v, ", as on "+other.Name
		}
	}
	for _, other := range c.members {
		ceiling, limited := other.Ceilings[name]
		if !limited || next != 0 && next <= ceiling {
			continue
		}
		if ceiling <= current {
			return &diagnosis{
				kind: cause.Setting, setting: "memory-limit", members: []string{other.Name}, cure: moreMemory,
				fact: stating("%s=%s is the bottleneck, and the memory limit of %s leaves no room to raise it",
					name, m.Settings[name], other.Name),
			}
		}
		next, why = ceiling, ", the most that fits the memory limit of "+other.Name
	}
	text := spec.Type.Format(next)
	return &diagnosis{
		kind: cause.Setting, setting: name, recommended: text, members: []string{m.Name},
		fact: stating("%s=%s is the bottleneck", name, m.Settings[name]), cure: "Set it to " + text + why + ".",
	}
}

func value(name string, m Member) (n int64, known bool) {
	n, err := settings.MustLookup(name).Type.Parse(m.Settings[name])
	return n, err == nil
}

// belowDefault reports whether a limit is tighter than its default. A default of 0 means no limit.
func belowDefault(name string, m Member) bool {
	n, known := value(name, m)
	usual := settings.MustLookup(name).DefaultNumber()
	if ceiling, limited := m.Ceilings[name]; limited && n >= ceiling {
		return false // the memory limit has lowered the default
	}
	return known && (n < usual || usual == 0 && n > 0)
}
