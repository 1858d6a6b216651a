package runtime

import (
	"cmp"
	"sync/atomic"
	"time"

	"sluice/mailbox"
	"sluice/runtime/settings"
	"sluice/runtime/shares"
	"sluice/stages/expire"
	"sluice/stages/persist"
	"sluice/stages/propose"
	"sluice/stages/replicate"
)

// What can be changed while a member runs. A mailbox guards its own limits; what a stage's loop decides by reaches it
// as a message, or as a value that it publishes for being read. Settings that are flags too have the flag's name.

const (
	messagesMax    = 1 << 20 // in a mailbox, at most
	creditsMax     = 1 << 12
	boxBytesMax    = 4 << 30
	revokeRateMax  = 1_000_000
	lingerMax      = 50 * time.Millisecond
	flushPeriodMax = 10 * time.Second
)

// Settings is the registry of what can be changed while the member runs.
func (m *Member) Settings() *settings.Registry { return m.cfg.Settings }

func (m *Member) settings() []settings.Setting {
	boxes := map[string]mailbox.Metered{}
	for _, b := range m.mailboxes() {
		boxes[b.Stats().Name] = b
	}
	var list []settings.Setting
	for _, x := range []struct {
		name, help string
		boxes      []string
		bytes      bool // it is limited in bytes too
	}{
		{"propose", "Client requests that wait for a batch.", []string{"propose"}, true},
		{"system", "Lease, membership, alarm and auth requests that wait for a batch.", []string{"propose-system"}, true},
		{"replicate", "Batches, and inputs of other members, that wait for raft.",
			[]string{"replicate-intake", "replicate-peers"}, false},
		{"watch", "Event batches and watch requests that wait.", []string{"watch"}, true},
		{"expire", "Lease changes, renewals and revocations that wait.", []string{"expire", "revoker"}, false},
		{"backend", "Requests that wait for the database's writer.", []string{"backend"}, false},
	} {
		var these []mailbox.Metered
		for _, name := range x.boxes {
			these = append(these, boxes[name])
		}
		list = append(list, capacity("mailbox-"+x.name, x.help, these))
		if x.bytes {
			list = append(list, bytesOf("mailbox-"+x.name+"-bytes", x.help, these[0]))
		}
	}
	list = append(list, m.batches(boxes)...)
	list = append(list, m.creditSettings()...)
	list = append(list, m.admissionSettings()...)
	return append(list, m.paceSettings()...)
}

func capacity(name, help string, boxes []mailbox.Metered) settings.Setting {
	return settings.Number(name, settings.Messages, 1, messagesMax, help,
		func() int64 { return int64(boxes[0].Stats().Capacity) },
		func(n int64) {
			for _, b := range boxes {
				b.SetCapacity(int(n))
			}
		})
}

func bytesOf(name, help string, box mailbox.Metered) settings.Setting {
	return settings.Number(name, settings.Bytes, 1, boxBytesMax, help+" One larger message passes an empty mailbox.",
		func() int64 { return box.Stats().BytesMax }, box.SetBytesMax)
}

// kept is a number that its stage cannot be asked for.
type kept struct{ atomic.Int64 }

func (k *kept) setting(
	name string, unit settings.Unit, least, most, now int64, help string, set func(int64),
) settings.Setting {
	k.Store(now)
	return settings.Number(name, unit, least, most, help, k.Load, func(n int64) {
		set(n)
		k.Store(n)
	})
}

// batches are the limits of what a stage takes at once.
func (m *Member) batches(boxes map[string]mailbox.Metered) []settings.Setting {
	list := []settings.Setting{
		settings.Number("batch-propose", settings.Entries, 1, messagesMax, "Requests in one batch of entries.",
			func() int64 { return int64(m.propose.Limits().BatchCount) },
			func(n int64) { m.limit(func(l *propose.Limits) { l.BatchCount = int(n) }) }),
		settings.Number("batch-propose-bytes", settings.Bytes, 1, persist.BatchBytesMax,
			"Bytes in one batch of entries. A larger request travels alone.",
			func() int64 { return m.propose.Limits().BatchBytes },
			func(n int64) { m.limit(func(l *propose.Limits) { l.BatchBytes = n }) }),
		new(kept).setting("batch-persist-bytes", settings.Bytes, 1, persist.BatchBytesMax, persist.BatchBytesMax,
			"Bytes after which one write of the log ends.", m.persist.SetBatchBytes),
		new(kept).setting("batch-persist-linger", settings.Duration, 0, int64(lingerMax), int64(persist.LingerDefault),
			"How long after a slow sync of the log the next may wait for the clients that it has answered. 0 is never.",
			func(n int64) { m.persist.SetLinger(time.Duration(n)) }),
	}
	for _, x := range []struct{ name, box string }{
		{"replicate", "replicate-intake"}, {"persist", "persist"}, {"apply", "apply"}, {"watch", "watch"},
		{"expire", "expire"}, {"backend", "backend"},
	} {
		box := boxes[x.box]
		list = append(list, new(kept).setting("batch-"+x.name, settings.Messages, 0, messagesMax, 0,
			"Messages that "+x.name+" takes at once. 0 is all that waits.",
			func(n int64) { box.SetBatchMax(int(n)) }))
	}
	return list
}

// credited is an inbox that credits keep room in. Its limit, as meters see it, is the credits'; the room that it
// really has never shrinks, since what is out above lower credits comes back in its own time.
type credited[T any] struct {
	*mailbox.Mailbox[T]
	credits atomic.Int64
}

// Stats reads the meters.
func (c *credited[T]) Stats() mailbox.Stats {
	s := c.Mailbox.Stats()
	s.Capacity = int(c.credits.Load())
	return s
}

// SetCapacity makes room for n credits.
func (c *credited[T]) SetCapacity(n int) {
	c.Mailbox.SetCapacity(max(n, c.Mailbox.Stats().Capacity))
	c.credits.Store(int64(n))
}

func newCredited[T any](box *mailbox.Mailbox[T], credits int) *credited[T] {
	c := &credited[T]{Mailbox: box}
	c.credits.Store(int64(credits))
	return c
}

// creditSettings are the limits of what replicate has under way: in the inboxes of persist and apply, and in bytes.
func (m *Member) creditSettings() []settings.Setting {
	resize := func() {
		// It can only fail when the member ends, and then limits do not matter any more.
		_ = m.replicate.Resize(m.loops.ctx, replicate.Room{
			PersistCredits: int(m.persistIn.credits.Load()) - 1, ApplyCredits: int(m.applyIn.credits.Load()),
			BacklogBytes: m.propose.Limits().UncommittedBytes,
		})
	}
	return []settings.Setting{
		settings.Number("mailbox-persist", settings.Messages, 1, creditsMax,
			"Appends that persist has not acknowledged. What more there is joins one.",
			func() int64 { return m.persistIn.credits.Load() - 1 },
			func(n int64) { m.persistIn.SetCapacity(int(n) + 1); resize() }),
		settings.Number("mailbox-apply", settings.Messages, 1, creditsMax,
			"Committed batches that apply has not acknowledged.",
			m.applyIn.credits.Load,
			func(n int64) { m.applyIn.SetCapacity(int(n)); resize() }),
		settings.Number("raft-uncommitted-bytes", settings.Bytes, 1, int64(m.backstop()/2),
			"Bytes appended but not applied, beyond which intake waits.",
			func() int64 { return m.propose.Limits().UncommittedBytes },
			func(n int64) {
				m.limit(func(l *propose.Limits) { l.UncommittedBytes = n })
				resize()
			}),
	}
}

// limit changes propose's limits. The registry calls it, one change at a time.
func (m *Member) limit(change func(*propose.Limits)) {
	l := *m.propose.Limits()
	change(&l)
	m.propose.SetLimits(l)
}

// admissionSettings are the gates that refuse.
func (m *Member) admissionSettings() []settings.Setting {
	return []settings.Setting{
		settings.Number("commit-apply-gap", settings.Entries, 1, 1<<40,
			"Entries committed but not applied, beyond which requests are refused.",
			func() int64 { return m.propose.Limits().GapMax },
			func(n int64) {
				m.limit(func(l *propose.Limits) { l.GapMax, l.PriorityGapMax = n, max(n, m.priorityGap()) })
			}),
		settings.Number("flight-bytes", settings.Bytes, 1, boxBytesMax,
			"Bytes of this member's requests without a result, beyond which clients wait, but for one that is alone. "+
				"Raise it where large values go to members far away.",
			func() int64 { return m.propose.Limits().FlightBytes },
			func(n int64) { m.limit(func(l *propose.Limits) { l.FlightBytes = n }) }),
		settings.Number("waiting-max", settings.Messages, 0, messagesMax,
			"Requests that wait for a result, beyond which more are refused. 0 is no limit.",
			func() int64 { return m.propose.Limits().WaitingMax },
			func(n int64) { m.limit(func(l *propose.Limits) { l.WaitingMax = n }) }),
		settings.Number("waiting-bytes-max", settings.Bytes, 0, boxBytesMax,
			"Bytes of them, beyond which more are refused, the last eighth for requests of at most 4 KiB. 0 is no limit.",
			func() int64 { return m.propose.Limits().WaitingBytesMax },
			func(n int64) { m.limit(func(l *propose.Limits) { l.WaitingBytesMax = n }) }),
		settings.String("admission-shares",
			"Turns and limits of users and prefixes: user=NAME:weight=300;prefix=KEY:bytes-per-second=1MiB,waiting-max=9;... "+
				"Also requests-per-second. Empty is none.",
			func() string { return shares.Format(m.propose.Limits().Shares.List()) },
			func(text string) (apply func(), err error) {
				list, err := shares.Parse(text)
				return func() {
					m.limit(func(l *propose.Limits) { l.Shares = propose.NewShares(list, l.Shares) })
				}, err
			}),
	}
}

// paceSettings are rates, intervals and thresholds.
func (m *Member) paceSettings() []settings.Setting {
	rate := int64(cmp.Or(m.cfg.RevokesPerSecond, expire.RevokeRateDefault))
	return []settings.Setting{
		new(kept).setting("revoke-rate", settings.PerSecond, 1, revokeRateMax, rate, "Leases revoked in a second, at most.",
			func(n int64) { _ = m.expire.SetRevokeRate(m.loops.ctx, int(n)) }), // fails when the member ends
		settings.Number("backend-batch-interval", settings.Duration, int64(time.Millisecond), int64(flushPeriodMax),
			"How long changes wait for a flush to the database.",
			func() int64 { interval, _ := m.backend.Batch(); return int64(interval) },
			func(n int64) { _, limit := m.backend.Batch(); m.backend.SetBatch(time.Duration(n), limit) }),
		settings.Number("backend-batch-limit", settings.Entries, 1, messagesMax,
			"Changes that are flushed to the database without waiting longer.",
			func() int64 { _, limit := m.backend.Batch(); return int64(limit) },
			func(n int64) { interval, _ := m.backend.Batch(); m.backend.SetBatch(interval, int(n)) }),
	}
}
