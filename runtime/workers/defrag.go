package workers

import (
	"context"

	"sluice/runtime/workers/autodefrag"
	"sluice/stages/apply/members"
)

// Defragments reports whether the member shrinks a file that has reached the quota by itself.
func (o Options) Defragments() bool { return o.AutoDefrag || o.CompactNearQuota }

func (w *Set) buildAutoDefrag() {
	metrics := autodefrag.NewMetrics(w.cfg.Metrics.Registry())
	if !w.cfg.Defragments() {
		return
	}
	s := &w.stages
	w.defrag = autodefrag.New(w.env, autodefrag.Config{
		Member: s.Member, Board: w.Board, Metrics: metrics,
		NearQuota: w.cfg.CompactNearQuota, OnlyNearQuota: !w.cfg.AutoDefrag,
		Disarm: s.Alarms.DisarmNoSpace, CheckRoom: w.cfg.Space.CheckAutoDefrag,
		Members: func() []members.Member { return s.Store.Tables().Members.List() },
		CompactRevision: func() int64 {
			view := s.Store.View()
			defer view.Release()
			return view.KV.CompactRevision()
		},
	})
}

// RunAutoDefrag defragments automatically. It returns at once if that is off.
func (w *Set) RunAutoDefrag(ctx context.Context) error {
	if w.defrag == nil {
		return nil
	}
	return w.defrag.Run(ctx)
}

// CheckCopy bounds the copies of the database, as a backend.Volume. It is stricter during an automatic defragmentation.
func (w *Set) CheckCopy(bytes int64) error {
	if err := w.cfg.Space.CheckCopy(bytes); err != nil || w.defrag == nil {
		return err
	}
	return w.defrag.CheckCopy(bytes)
}

// The backend finds CheckReserve by a type assertion. With a changed signature, its copies could use the reserve.
var _ interface{ CheckReserve(bytes int64) error } = (*Set)(nil)

// CheckReserve bounds the backend's copies of snapshot streams, which must not stop writes.
func (w *Set) CheckReserve(bytes int64) error { return w.cfg.Space.CheckSpill(bytes) }
