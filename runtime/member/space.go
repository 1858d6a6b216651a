package member

import (
	"context"

	"sluice/runtime/workers/space"
	"sluice/stages/replicate"
)

// LowSpace describes this member's volume that is down to its reserve. It returns nil if there is none.
func (m *Member) LowSpace() error { return m.space.Shortage() }

// KeepingUp returns a context that ends with space.ErrOutOfSpace when this member has no room for its leader's entries.
// Clients should then use another member. Once this one applies entries again, it returns a new context.
func (m *Member) KeepingUp() context.Context { return m.space.KeepingUp() }

// logRetention bounds the log that is kept for other members. A snapshot counts as cheaper once the log exceeds the
// database by a segment.
func (m *Member) logRetention() replicate.Retention {
	database, _ := m.backend.Size()
	kept, room := m.logSpace.Retention()
	return replicate.Retention{
		SnapshotBytes: database + m.cfg.segmentBytes(), KeptBytes: kept, RoomBytes: room, VoterDown: m.net.voterDown(),
	}
}

// newSpaceGuard connects the volumes to the stages. The guard passes writes on to next.
func newSpaceGuard(m *Member, next space.Proposer) *space.Guard {
	inboxes := m.replicate.Mailboxes()
	return space.NewGuard(m.env, m.volumes, space.GuardConfig{
		Proposer: next, Tables: m.apply.Tables, RequestBytesMax: m.cfg.RequestBytesMax,
		Applied: m.applied.get, Reclaim: m.logSpace.Reclaim, Metrics: m.cfg.Metrics.Registry(),
		Alarm: m.alarms, Board: m.board, Network: &m.net, Largest: m.largestPrefixes,
		Load: func() (l space.Load) {
			for _, box := range inboxes {
				l.Queued += box.Stats().Bytes
			}
			l.Queued += m.backlog.Load() + m.replicate.UnsyncedBytes()
			l.Unflushed = m.backend.UnflushedBytes()
			total, inUse := m.backend.Size()
			l.Database, l.FreePages = total, total-inUse
			return l
		},
	})
}
