package workers

import (
	"context"

	"sluice/runtime/workers/repair"
	"sluice/stages/apply"
)

func (w *Set) buildRepairs() {
	c, s := &w.cfg, &w.stages
	w.arbiter = repair.NewArbiter(w.env, c.Network, w.Board, func() bool { return s.Raft.LeaderTerm() != 0 })
	w.donor = repair.NewDonor(w.env, repair.DonorConfig{
		Enabled: c.AutoRepair, PeersVerified: c.Network.PeersVerified(), Rival: c.Network.Rival,
		Store: s.Store, Status: w.Board.Local, Term: s.Member.Term, Draining: s.Draining,
		Applied: func() uint64 {
			view := s.Store.View()
			defer view.Release()
			return view.Index
		},
		CommitNoop: w.commitNoop, RequestPass: w.Scrubber.RequestPass, Sent: c.Metrics.Own.RepairCopiesSent.Inc,
	})
	if c.RepairsItself {
		w.requester = repair.NewRequester(w.env, repair.RequesterConfig{
			SnapDir: c.SnapDir, Fence: w.Fence, Network: c.Network, Board: w.Board, Leader: s.Member.Leader,
			CheckRoom: c.Space.CheckRepair,
		})
	}
}

// commitNoop commits an entry without effect and waits until it is applied.
func (w *Set) commitNoop(ctx context.Context) error {
	result, err := w.stages.Propose(ctx, apply.Mark(0))
	if err != nil {
		return err
	}
	return w.stages.Member.Applied(ctx, result.Index)
}

// RunRepairRequester returns repair.ErrRestart once the member should restart for a repair.
func (w *Set) RunRepairRequester(ctx context.Context) error {
	if w.requester == nil {
		return nil
	}
	return w.requester.Run(ctx)
}

// Opened records the outcome of the repair that preceded this start. Call it before RunRepairRequester.
func (w *Set) Opened(outcome repair.Outcome) {
	switch {
	case outcome == repair.Repaired:
		w.cfg.Metrics.Own.Repairs.Inc()
	case outcome == repair.GaveUp && w.requester != nil:
		w.requester.Postpone()
	}
}

// RepairAfter requests a repair if a new database cures the failure that has stopped the member.
func (w *Set) RepairAfter(failure error) error {
	if w.requester == nil || !repair.Repairable(failure) {
		return failure
	}
	return w.requester.Failed(failure)
}
