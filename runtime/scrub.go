package runtime

import (
	"cmp"
	"context"

	"sluice/runtime/internal/scrub"
	"sluice/runtime/internal/system"
	"sluice/stages/apply"
	"sluice/stages/propose"
)

func (m *Member) buildScrubber() {
	m.scrub = scrub.New(m.env, m.scrubConfig(), scrub.Ports{
		Call: m.net.Call, Draining: m.backend.Draining, Requests: m.meters.requests,
		Propose: func(ctx context.Context, token uint64) error {
			result, err := m.propose.Propose(ctx, system.AsRoot(m.apply, apply.Mark(token)), propose.System)
			return cmp.Or(err, result.Err)
		},
	})
}

func (m *Member) scrubConfig() scrub.Config {
	counters := m.cfg.Metrics.Own.Scrub
	return scrub.Config{
		Limits: scrub.Limits{
			Interval: m.cfg.ScrubInterval, Election: m.cfg.Election,
			ViewTimeout: scrub.ViewTimeout, SliceBytes: scrub.SliceBytes,
		},
		Store: m.apply, Fence: m.fence, Board: m.board, Leader: m.Leader,
		Connected: m.net.connected,
		Metrics: scrub.Metrics{
			Rounds: counters.Rounds, Abstentions: counters.Abstentions,
			Mismatches: counters.Mismatches, Passes: counters.Passes,
		},
	}
}
