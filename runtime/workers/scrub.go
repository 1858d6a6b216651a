package workers

import (
	"cmp"
	"context"

	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/scrub"
	"sluice/stages/apply"
)

func (w *Set) buildScrubber() {
	cfg := w.ScrubConfig()
	cfg.Marker = func() (fence.Marker, bool) {
		marker, fenced := w.Fence.Marker()
		if w.Guard.Unconfirmable() { // a sole voter would lift a precaution by itself
			marker.Reason = fence.DataDiffers
		}
		return marker, fenced
	}
	cfg.BeforeLift = func() error {
		if err := w.Guard.Confirmed(); err != nil {
			return err
		}
		return w.stages.ClearAlarms()
	}
	w.Scrubber = scrub.New(w.env, cfg, scrub.Ports{
		Call: w.cfg.Network.Call, Draining: w.stages.Draining, Requests: w.stages.Requests,
		Propose: func(ctx context.Context, token uint64) error {
			result, err := w.stages.Propose(ctx, apply.Mark(token))
			return cmp.Or(err, result.Err)
		},
	})
}

// ScrubConfig returns the scrubber's configuration. The simulator builds its own scrubber from it.
func (w *Set) ScrubConfig() scrub.Config {
	counters := w.cfg.Metrics.Own.Scrub
	return scrub.Config{
		Limits: scrub.Limits{
			Interval: w.cfg.ScrubInterval, Election: w.env.Election,
			ViewTimeout: scrub.ViewTimeout, SliceBytes: scrub.SliceBytes,
		},
		Store: w.stages.Store, Fence: w.Fence, Board: w.Board, Leader: w.stages.Member.Leader, Connected: w.connected,
		Metrics: scrub.Metrics{
			Rounds: counters.Rounds, Abstentions: counters.Abstentions,
			Mismatches: counters.Mismatches, Passes: counters.Passes,
		},
	}
}
