package member

import (
	"cmp"
	"context"

	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/scrub"
	"sluice/stages/apply"
)

func (m *Member) buildScrubber() {
	cfg := m.scrubConfig()
	cfg.Marker = func() (fence.Marker, bool) {
		marker, fenced := m.fence.Marker()
		if m.guard.Unconfirmable() { // a sole voter would lift a precaution by itself
			marker.Reason = fence.DataDiffers
		}
		return marker, fenced
	}
	cfg.BeforeLift = func() error {
		if err := m.guard.Confirmed(); err != nil {
			return err
		}
		return m.corruption.ClearAlarms(m.propose)
	}
	m.scrubber = scrub.New(m.env, cfg, scrub.Ports{
		Call: m.net.Call, Draining: m.backend.Draining, Requests: m.meters.requests,
		Propose: func(ctx context.Context, token uint64) error {
			result, err := m.proposeOwn(ctx, apply.Mark(token))
			return cmp.Or(err, result.Err)
		},
	})
}

// scrubConfig returns the scrubber's configuration. The simulator builds its own scrubber from it.
func (m *Member) scrubConfig() scrub.Config {
	counters := m.cfg.Metrics.Own.Scrub
	return scrub.Config{
		Limits: scrub.Limits{
			Interval: m.cfg.ScrubInterval, Election: m.env.Election,
			ViewTimeout: scrub.ViewTimeout, SliceBytes: scrub.SliceBytes,
		},
		Store: m.apply, Fence: m.fence, Board: m.board, Leader: m.Leader, Connected: m.connected,
		Metrics: scrub.Metrics{
			Rounds: counters.Rounds, Abstentions: counters.Abstentions,
			Mismatches: counters.Mismatches, Passes: counters.Passes,
		},
	}
}
