package member

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"sluice/internal/mailboxes"
	"sluice/mailbox"
	"sluice/runtime/settings"
	"sluice/runtime/shares"
	"sluice/stages/apply/backend"
	"sluice/stages/propose"
	"sluice/stages/replicate"
)

// This file binds the tunable settings of the table to the stages. A mailbox guards its own limits. A stage's loop
// gets a new value as a message or reads a published one. The registry serializes all getters and setters.

// Settings is the registry of what can be changed while the member runs.
func (m *Member) Settings() *settings.Registry { return m.cfg.Settings }

func (m *Member) settings() []settings.Setting {
	return slices.Concat(
		mailboxSettings(m.mailboxes()), creditSettings(m), proposeSettings(m.propose, m.cfg.priorityGap()),
		backendSettings(m.backend), m.quotaSettings(), m.retentionSettings(),
		[]settings.Setting{
			bindSetter("batch-persist-bytes", m.persist.SetBatchBytes),
			bindSetter("batch-persist-linger", m.persist.SetLinger),
			bindCopy("raft-unsynced-bytes", m.cfg.UnsyncedBytes, func(n int64) {
				m.tell(func(ctx context.Context) { _ = m.replicate.SetUnsyncedBytesMax(ctx, n) })
			}),
			bindCopy("revoke-rate", m.cfg.RevokesPerSecond, func(n int) {
				m.tell(func(ctx context.Context) { _ = m.expire.SetRevokeRate(ctx, n) })
			}),
		},
	)
}

// tell sends a change to a stage's loop, at once or when that starts. The send fails only when the member is stopping.
func (m *Member) tell(send func(context.Context)) {
	if m.loops == nil {
		m.early = append(m.early, send)
		return
	}
	send(m.loops.Context())
}

// bindSetter binds a number whose stage has no getter, and sets it to the table's default.
func bindSetter[N ~int | ~int64](name string, set func(N)) settings.Setting {
	initial := N(settings.MustLookup(name).DefaultNumber())
	set(initial)
	return bindCopy(name, initial, set)
}

// bindCopy reports the last value that was set. The stage must already have the value current.
func bindCopy[N ~int | ~int64](name string, current N, set func(N)) settings.Setting {
	return settings.Bind(name, func() N { return current }, func(n N) {
		set(n)
		current = n
	})
}

// mailboxSettings binds the settings in the table of mailboxes, but for the credits and the peers' queues.
func mailboxSettings(all []mailbox.Metered) []settings.Setting {
	capacities, bytes, batches := boxesBySetting{}, boxesBySetting{}, boxesBySetting{}
	for spec := range mailboxes.All() {
		if spec.PerPeer() {
			continue
		}
		boxes := slices.DeleteFunc(slices.Clone(all), func(b mailbox.Metered) bool { return b.Stats().Name != spec.Name })
		if !spec.Credits {
			capacities.add(spec.Capacity, boxes)
		}
		bytes.add(spec.Bytes, boxes)
		batches.add(spec.Batch, boxes)
	}
	return slices.Concat(
		bindMailboxes(capacities, func(s mailbox.Stats) int { return s.Capacity }, mailbox.Metered.SetCapacity),
		bindMailboxes(bytes, func(s mailbox.Stats) int64 { return s.BytesMax }, mailbox.Metered.SetBytesMax),
		bindMailboxes(batches, nil, mailbox.Metered.SetBatchMax),
	)
}

// boxesBySetting lists the mailboxes that each setting limits. A feature that is turned off has none.
type boxesBySetting map[string][]mailbox.Metered

func (b boxesBySetting) add(setting string, boxes []mailbox.Metered) {
	if setting != "" {
		b[setting] = append(b[setting], boxes...)
	}
}

// bindMailboxes binds one kind of limit. get is nil if a mailbox does not report it.
func bindMailboxes[N int | int64](
	limited boxesBySetting, get func(mailbox.Stats) N, set func(mailbox.Metered, N),
) (bound []settings.Setting) {
	for name, boxes := range limited {
		setAll := func(n N) {
			for _, b := range boxes {
				set(b, n)
			}
		}
		if get == nil || len(boxes) == 0 {
			bound = append(bound, bindSetter(name, setAll))
		} else {
			bound = append(bound, settings.Bind(name, func() N { return get(boxes[0].Stats()) }, setAll))
		}
	}
	return bound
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

// creditSettings limit what replicate has in flight to persist and apply, in messages and in bytes.
func creditSettings(m *Member) []settings.Setting {
	persistCredits := func() int { return int(m.persistIn.credits.Load()) - 1 } // one slot is for a checkpoint
	applyCredits := func() int { return int(m.applyIn.credits.Load()) }
	uncommitted := func() int64 { return m.propose.Limits().UncommittedBytes }
	resize := func() {
		room := replicate.Room{PersistCredits: persistCredits(), ApplyCredits: applyCredits(), BacklogBytes: uncommitted()}
		m.tell(func(ctx context.Context) { _ = m.replicate.Resize(ctx, room) })
	}
	return []settings.Setting{
		settings.Bind("mailbox-persist", persistCredits, func(n int) { m.persistIn.SetCapacity(n + 1); resize() }),
		settings.Bind("mailbox-apply", applyCredits, func(n int) { m.applyIn.SetCapacity(n); resize() }),
		settings.Bind("raft-uncommitted-bytes", uncommitted, func(n int64) {
			updateLimits(m.propose, func(l *propose.Limits) { l.UncommittedBytes = n })
			resize()
		}),
	}
}

func updateLimits(p *propose.Stage, update func(*propose.Limits)) {
	l := *p.Limits()
	update(&l)
	p.SetLimits(l)
}

func bindLimit[N int | int64](name string, p *propose.Stage, field func(*propose.Limits) *N) settings.Setting {
	return settings.Bind(name, func() N { return *field(p.Limits()) },
		func(n N) { updateLimits(p, func(l *propose.Limits) { *field(l) = n }) })
}

func proposeSettings(p *propose.Stage, priorityGap int64) []settings.Setting {
	return []settings.Setting{
		bindLimit("batch-propose", p, func(l *propose.Limits) *int { return &l.BatchCount }),
		bindLimit("batch-propose-bytes", p, func(l *propose.Limits) *int64 { return &l.BatchBytes }),
		bindLimit("flight-bytes", p, func(l *propose.Limits) *int64 { return &l.FlightBytes }).Adaptive(p.FlightBytes),
		bindLimit("waiting-max", p, func(l *propose.Limits) *int64 { return &l.WaitingMax }),
		bindLimit("waiting-bytes-max", p, func(l *propose.Limits) *int64 { return &l.WaitingBytesMax }),
		settings.Bind("commit-apply-gap", func() int64 { return p.Limits().GapMax }, func(n int64) {
			updateLimits(p, func(l *propose.Limits) { l.GapMax, l.PriorityGapMax = n, max(n, priorityGap) })
		}),
		settings.BindText("admission-shares",
			func() string { return shares.Format(p.Limits().Shares.List()) },
			func(text string) (apply func(), err error) {
				list, err := shares.Parse(text)
				return func() {
					updateLimits(p, func(l *propose.Limits) { l.Shares = propose.NewShares(list, l.Shares) })
				}, err
			}),
	}
}

func backendSettings(b *backend.Backend) []settings.Setting {
	interval := func() time.Duration { d, _ := b.Batch(); return d }
	limit := func() int { _, n := b.Batch(); return n }
	return []settings.Setting{
		settings.Bind("backend-batch-interval", interval, func(d time.Duration) { b.SetBatch(d, limit()) }),
		settings.Bind("backend-batch-limit", limit, func(n int) { b.SetBatch(interval(), n) }),
	}
}
