package member

import (
	"math"

	"sluice/internal/pacer"
	"sluice/mailbox"
	"sluice/runtime/workers/space"
	"sluice/stages/apply/backend"
	"sluice/tracing"
)

// pacing is a member's pacer, with its gate.
type pacing struct {
	*pacer.Pacer
	gate mailbox.Gate
	// database is set before any job can begin.
	database *backend.Backend
}

// newPacing returns a pacer that keeps an eighth of the quota and the volumes' reserves out of reach.
func newPacing(volumes *space.Volumes) *pacing {
	p := &pacing{}
	cfg := pacer.Config{Now: tracing.Clock, Waiting: p.gate.Add, RoomBytes: volumes.Room}
	cfg.QuotaRoomBytes = func() int64 {
		if quota := p.database.Quota(); quota > 0 {
			return quota/8*7 - p.database.Occupied()
		}
		return math.MaxInt64
	}
	p.Pacer = pacer.New(cfg)
	return p
}
