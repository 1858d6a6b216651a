package advice

import (
	"fmt"
	"slices"

	"sluice/internal/calls"
	"sluice/internal/gates"
	"sluice/runtime/settings"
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
		ratio(m.Meters.Gates[l.setting].Closed, m.Meters.Seconds) >= tradeShare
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
		if l.stage != "" && !l.throttles(m) { // the rest of the wait would be spent in the mailbox instead
			idle := max(g.Closed-m.Meters.Stages[l.stage].Batches.Seconds, 0)
			g.Wait, g.Closed = g.Wait*ratio(idle, g.Closed), idle
		}
		switch l.unit {
		case messages:
			return ratio(ratio(g.Wait, m.Meters.Mailboxes[l.mailbox].Count), c.requests.mean())
		case senders:
			return ratio(g.Closed, m.Meters.Seconds)
		}
		return ratio(g.Wait, c.requests.Seconds)
	})
	if l.unit == requests {
		share = ratio(c.total(l.setting).Wait, c.requests.Seconds)
	}
	return m, min(share, 1)
}

// gates recommends raising the limit that holds up requests the most, unless that would only move the queue.
func (c *cluster) gates() (best *Advice) {
	var bestShare float64
	for _, l := range limits {
		m, share := c.share(l)
		least := significant
		if belowDefault(l.setting, m) {
			least = significantTight
		}
		if r := c.resource(); r != "" && r != CPU { // small batches cost CPU time, but explain no other cause
			least = max(least, c.suspects[0].share/3)
		}
		if share < least || share < 1.5*bestShare || c.onlyMovesQueue(l, m) || c.hasGrown(l, m) {
			continue
		}
		a := c.raise(l.setting, m)
		if a == nil {
			continue
		}
		g := m.Meters.Gates[l.setting]
		if l.unit != senders {
			a.Evidence = append(a.Evidence,
				fmt.Sprintf("Waiting at this limit takes %s of the request time.", percent(share)))
		}
		a.Evidence = append(a.Evidence, fmt.Sprintf("On %s, work was waiting at it %s of the time.",
			m.Name, percent(ratio(g.Closed, m.Meters.Seconds))))
		if wal := m.Meters.Stages["persist"]; wal.Disk.Count > 0 && l.setting != "read-budget-bytes" {
			a.Evidence = append(a.Evidence,
				fmt.Sprintf("A WAL sync on %s covers %.1f entries on average.", m.Name, wal.Items/wal.Disk.Count))
		}
		if l.trade != "" {
			a.Evidence = append(a.Evidence, l.trade)
		}
		best, bestShare = a, share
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
	if r := c.resource(); r == "" || r == Network || l.throttles(m) {
		return false
	}
	wal := m.Meters.Stages["persist"]
	return l.stage != "" || c.resource() == Leader || !belowDefault(l.setting, m) ||
		l.setting != "read-budget-bytes" && ratio(wal.Bytes, wal.Disk.Count) >= efficientSyncBytes
}

// efficientBatch is the number of requests from which a larger proposal batch saves next to nothing.
const efficientBatch = 32

// smallBatches recommends larger proposal batches when a limit splits many of them and no disk or network is
// saturated. Requests wait only briefly at such a limit, but every batch costs CPU time on every member.
func (c *cluster) smallBatches() *Advice {
	if r := c.resource(); r != "" && r != CPU {
		return nil
	}
	for _, name := range []string{"batch-propose", "batch-propose-bytes", "mailbox-propose", "mailbox-propose-bytes"} {
		m, held := c.worst(func(m Member) float64 { return m.Meters.Gates[name].Held })
		propose := m.Meters.Stages["propose"]
		size, share := ratio(propose.Items, propose.Batches.Count), ratio(held, propose.Items)
		if share < 2*significant || size >= efficientBatch || !belowDefault(name, m) ||
			ratio(propose.Bytes, propose.Batches.Count) >= efficientSyncBytes {
			continue
		}
		if a := c.raise(name, m); a != nil {
			a.Evidence = []string{fmt.Sprintf("On %s, this limit kept %s of the writes out of a batch. A batch has "+
				"%.1f requests on average, and every batch costs CPU time.", m.Name, percent(share), size)}
			return a
		}
	}
	return nil
}

// refusedShare is the part of the requests from which refusals matter.
const refusedShare = 0.02

// refusals names a limit that rejects many requests, or that drops messages to peers.
func (c *cluster) refusals() *Advice {
	return c.refusalsFrom(max(requestsMin, refusedShare*c.writes.Count))
}

func (c *cluster) refusalsFrom(least float64) *Advice {
	const peerLog = "mailbox-peer-log"
	for _, r := range append(slices.Clone(gates.Refusals), gates.Refusal{Gate: peerLog, Setting: peerLog}) {
		m, _ := c.worst(func(m Member) float64 { return m.Meters.Gates[r.Gate].Refused })
		refused, what := c.total(r.Gate).Refused, "requests were rejected"
		a := &Advice{Bottleneck: Setting, Setting: r.Setting, Members: []string{m.Name}}
		a.setAge(c.record.Total(calls.Refused).Age, 0)
		switch {
		case r.Setting == "memory-limit" && refused >= min(least, 3): // such a request fails however often it is tried
			a.Summary = fmt.Sprintf("The memory limit of %s %s large responses. Read fewer keys at a time, or give "+
				"that member more memory and restart it.", m.Name, a.tense("rejects", "rejected"))
		case refused < least || r.Setting == "":
			continue
		case r.Intended:
			a.Summary = "A rule of admission-shares " + a.is() + " the bottleneck. " +
				"If that is not intended, relax the rule."
		case (r.Gate == "commit-apply-gap" || r.Gate == peerLog) && !belowDefault(r.Gate, m):
			// At their defaults, these signal a member that has fallen behind, which a longer queue does not cure.
			continue
		default:
			if a = c.raise(r.Gate, m); a == nil {
				continue
			}
		}
		if r.Gate == peerLog {
			what = "batches of entries for peers were dropped"
		}
		a.note("%.0f %s at the gate %s, most of them on %s.", refused, what, r.Gate, m.Name)
		return a.withAge()
	}
	return nil
}

// revocations recommends a higher revoke-rate when expired leases queue for more than a second.
func (c *cluster) revocations() *Advice {
	m, closed := c.worst(func(m Member) float64 { return m.Meters.Gates["revoke-rate"].Closed })
	if closed < 1 {
		return nil
	}
	a := c.raise("revoke-rate", m)
	if a != nil {
		a.Evidence = []string{fmt.Sprintf("For %s, an average of %.0f expired leases were waiting to be revoked on %s.",
			duration(closed), m.Meters.Gates["revoke-rate"].Wait/closed, m.Name)}
	}
	return a
}

// backendCommits recommends larger database transactions when the writer commits small ones without pause. No request
// waits for those commits, but they compete with the WAL for the disk and the CPU.
func (c *cluster) backendCommits() *Advice {
	m, busy := c.worst(func(m Member) float64 { return m.Meters.busy("backend") })
	if busy < 0.5 {
		return nil
	}
	commits := m.Meters.Stages["backend"].Batches
	rate := ratio(commits.Count, m.Meters.Seconds)
	for _, name := range []string{"backend-batch-limit", "backend-batch-interval"} {
		if usual := 1e9 / float64(settings.MustLookup("backend-batch-interval").DefaultNumber()); rate < 3*usual ||
			!belowDefault(name, m) {
			continue
		}
		if a := c.raise(name, m); a != nil {
			a.Evidence = []string{fmt.Sprintf("The database writer on %s commits %.0f times a second and is busy "+
				"%s of the time.", m.Name, rate, percent(busy))}
			return a
		}
	}
	return nil
}

// linger recommends turning batch-persist-linger back on when writes wait for two slow syncs instead of one.
func (c *cluster) linger() *Advice {
	const name, syncMin = "batch-persist-linger", 3e-3 // persist does not linger after faster syncs
	for _, m := range c.members {
		sync := m.Meters.sync()
		if v, known := value(name, m); !known || v != 0 || !m.Leader || sync < syncMin || c.writes.mean() < 1.7*sync {
			continue
		}
		if a := c.raise(name, m); a != nil && m.Meters.diskBusy() >= saturated {
			a.Evidence = []string{fmt.Sprintf("A write takes %s, or %.1f WAL syncs of %s on %s. Clients just miss "+
				"a sync and wait for the next.", duration(c.writes.mean()), c.writes.mean()/sync, duration(sync), m.Name)}
			return a
		}
	}
	return nil
}

// raise recommends the default for a setting that is below it on m, and otherwise four times the value. The command
// changes every member, so it never recommends less than another member has. It returns nil at the maximum.
// It stays within every member's memory limit.
func (c *cluster) raise(name string, m Member) *Advice {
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
			return &Advice{
				Bottleneck: Setting, Setting: "memory-limit", Members: []string{other.Name},
				Summary: fmt.Sprintf("%s=%s is the bottleneck, and the memory limit of %s leaves no room to raise it. "+
					"Give that member more memory and restart it.", name, m.Settings[name], other.Name),
			}
		}
		next, why = ceiling, ", the most that fits the memory limit of "+other.Name
	}
	text := spec.Type.Format(next)
	return &Advice{
		Bottleneck: Setting, Setting: name, Recommended: text, Members: []string{m.Name},
		Summary: fmt.Sprintf("%s=%s is the bottleneck. Set it to %s%s.", name, m.Settings[name], text, why),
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
