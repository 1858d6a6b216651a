package runtime

import (
	"sluice/runtime/internal/space"
)

// LowSpace describes the volume because of which this member has raised NOSPACE. It returns nil if there is none.
func (m *Member) LowSpace() error { return m.space.Shortage() }

// newSpaceGuard connects the volumes to the stages.
func newSpaceGuard(m *Member) *space.Guard {
	inboxes := m.replicate.Mailboxes()
	return space.NewGuard(m.env, m.volumes, space.GuardConfig{
		Proposer: m.propose, Tables: m.apply.Tables, RequestBytesMax: m.cfg.RequestBytesMax,
		Alarm: m.alarms, Reclaim: m.logSpace.Reclaim,
		Load: func() (l space.Load) {
			for _, box := range inboxes {
				l.Queued += box.Stats().Bytes
			}
			l.Queued += m.backlog.Load()
			l.Unflushed = m.backend.UnflushedBytes()
			total, inUse := m.backend.Size()
			l.Database, l.FreePages = total, total-inUse
			return l
		},
	})
}
