package member

import (
	"context"

	"sluice/runtime/workers/autodefrag"
	"sluice/stages/apply/members"
)

// Defragments reports whether the member shrinks a file that has reached the quota by itself.
func (o Options) Defragments() bool { return o.AutoDefrag || o.CompactNearQuota }

func (m *Member) buildAutoDefrag() {
	metrics := autodefrag.NewMetrics(m.cfg.Metrics.Registry())
	if !m.cfg.Defragments() {
		return
	}
	m.defrag = autodefrag.New(m.env, autodefrag.Config{
		Member: m, Board: m.board, Metrics: metrics,
		NearQuota: m.cfg.CompactNearQuota, OnlyNearQuota: !m.cfg.AutoDefrag,
		Disarm: m.alarms.DisarmNoSpace, CheckRoom: m.volumes.CheckAutoDefrag,
		Members: func() []members.Member { return m.apply.Tables().Members.List() },
		CompactRevision: func() int64 {
			view := m.apply.View()
			defer view.Release()
			return view.KV.CompactRevision()
		},
	})
}

// runAutoDefrag defragments automatically. It returns at once if that is off.
func (m *Member) runAutoDefrag(ctx context.Context) error {
	if m.defrag == nil {
		return nil
	}
	return m.defrag.Run(ctx)
}

// copyRoom is the backend.Volume that bounds the copies of the database.
type copyRoom struct{ m *Member }

// CheckCopy is stricter during an automatic defragmentation.
func (r copyRoom) CheckCopy(bytes int64) error {
	if err := r.m.volumes.CheckCopy(bytes); err != nil || r.m.defrag == nil {
		return err
	}
	return r.m.defrag.CheckCopy(bytes)
}

// The backend finds CheckReserve by a type assertion. With a changed signature, its copies could use the reserve.
var _ interface{ CheckReserve(bytes int64) error } = copyRoom{}

// CheckReserve bounds the backend's copies of snapshot streams, which must not stop writes.
func (r copyRoom) CheckReserve(bytes int64) error { return r.m.volumes.CheckSpill(bytes) }
