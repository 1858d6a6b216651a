package member

import (
	"context"

	"sluice/runtime/workers/repair"
	"sluice/stages/apply"
)

func (m *Member) buildRepairs() {
	c := &m.cfg
	m.arbiter = repair.NewArbiter(m.env, &m.net, m.board, func() bool { return m.replicate.LeaderTerm() != 0 })
	m.donor = repair.NewDonor(m.env, repair.DonorConfig{
		Enabled: c.AutoRepair, PeersVerified: m.net.PeersVerified(), Rival: m.net.Rival,
		Store: m.apply, Status: m.board.Local, Term: m.Term, Draining: m.backend.Draining,
		Applied: func() uint64 {
			view := m.apply.View()
			defer view.Release()
			return view.Index
		},
		CommitNoop: m.commitNoop, RequestPass: m.scrubber.RequestPass, Sent: c.Metrics.Own.RepairCopiesSent.Inc,
	})
	if c.repairsItself() {
		m.requester = repair.NewRequester(m.env, repair.RequesterConfig{
			SnapDir: c.snapDir(), Fence: m.fence, Network: &m.net, Board: m.board, Leader: m.Leader,
			CheckRoom: m.volumes.CheckRepair,
		})
	}
}

// commitNoop commits an entry without effect and waits until it is applied.
func (m *Member) commitNoop(ctx context.Context) error {
	result, err := m.proposeOwn(ctx, apply.Mark(0))
	if err != nil {
		return err
	}
	return m.Applied(ctx, result.Index)
}

// runRepairRequester returns repair.ErrRestart once the member should restart for a repair.
func (m *Member) runRepairRequester(ctx context.Context) error {
	if m.requester == nil {
		return nil
	}
	return m.requester.Run(ctx)
}

// noteRepair records the outcome of the repair that preceded this start. Call it before runRepairRequester.
func (m *Member) noteRepair(outcome repair.Outcome) {
	switch {
	case outcome == repair.Repaired:
		m.cfg.Metrics.Own.Repairs.Inc()
	case outcome == repair.GaveUp && m.requester != nil:
		m.requester.Postpone()
	}
}

// repairAfter requests a repair if a new database cures the failure that has stopped the member.
func (m *Member) repairAfter(failure error) error {
	if m.requester == nil || !repair.Repairable(failure) {
		return failure
	}
	return m.requester.Failed(failure)
}
