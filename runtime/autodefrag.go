package runtime

import (
	"context"

	"sluice/runtime/internal/autodefrag"
	"sluice/stages/apply/members"
)

func (m *Member) buildAutoDefrag() {
	metrics := autodefrag.NewMetrics(m.cfg.Metrics.Registry())
	if !m.cfg.AutoDefrag {
		return
	}
	m.defrag = autodefrag.New(m.env, autodefrag.Config{
		Member: m, Board: m.board, Metrics: metrics, Disarm: m.alarms.DisarmNoSpace, CheckRoom: m.volumes.CheckAutoDefrag,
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

// copyLimit bounds the copies of the database. It is stricter during an automatic defragmentation.
type copyLimit struct{ m *Member }

func (l copyLimit) CheckCopy(bytes int64) error {
	if err := l.m.volumes.CheckCopy(bytes); err != nil {
		return err
	}
	if l.m.defrag == nil {
		return nil
	}
	return l.m.defrag.CheckCopy(bytes)
}
