package runtime

import (
	"context"

	"sluice/runtime/internal/autodefrag"
	"sluice/runtime/internal/space"
	"sluice/stages/apply/members"
)

func (m *Member) buildAutoDefrag() {
	metrics := autodefrag.NewMetrics(m.cfg.Metrics.Registry())
	if !m.cfg.AutoDefrag {
		return
	}
	m.defrag = autodefrag.New(m.env, autodefrag.Config{
		Member: m, Board: m.board, Metrics: metrics, Disarm: m.alarms.DisarmNoSpace, CheckRoom: m.checkDefragRoom,
		Members: func() []members.Member { return m.Tables().Members.List() },
		CompactRevision: func() int64 {
			view := m.apply.View()
			defer view.Release()
			return view.KV.CompactRevision()
		},
	})
}

func (m *Member) runAutoDefrag(ctx context.Context) error {
	if m.defrag == nil {
		return nil
	}
	return m.defrag.Run(ctx)
}

// checkDefragRoom keeps room for four log segments. During an alarm the reserve is enough: the log hardly grows, and
// the alarm would never end on a small volume.
func (m *Member) checkDefragRoom(bytes int64, alarmed bool) error {
	err := space.CheckLogRoom(m.cfg.snapDir(), m.cfg.walDir(), bytes, m.cfg.segmentBytes())
	switch {
	case m.volumes == nil, err != nil && !alarmed:
		return err
	case err == nil && alarmed:
		return m.volumes.CheckCopy(bytes)
	}
	return m.volumes.CheckReserve(bytes)
}

// copyLimit bounds the copies of the database. It is stricter during an automatic defragmentation.
type copyLimit struct{ m *Member }

func (l copyLimit) CheckCopy(bytes int64) error {
	if l.m.volumes != nil {
		if err := l.m.volumes.CheckCopy(bytes); err != nil {
			return err
		}
	}
	if l.m.defrag == nil {
		return nil
	}
	return l.m.defrag.CheckCopy(bytes)
}
