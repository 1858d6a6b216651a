package member

import (
	"context"

	"sluice/runtime/start/compare"
	"sluice/runtime/start/lineage"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/leases"
	"sluice/runtime/workers/repair"
	"sluice/runtime/workers/scrub"
	"sluice/tracing/tracer"
)

// answers are the questions of other members that this one answers.
func (m *Member) answers() map[string]func([]byte) ([]byte, error) {
	answers := m.leadership.Calls()
	answers[announce.Call] = m.board.Serve
	answers[scrub.Call] = m.scrubber.Serve
	answers[repair.CallPermit] = m.arbiter.Serve
	answers[repair.CallOffer] = m.donor.ServeOffer
	answers[leases.CallRenew] = m.leases.ServeRenew
	answers[leases.CallRenewals] = m.leases.ServeRenewals
	answers[leases.CallQueries] = m.leases.ServeQueries
	answers[lineage.Call] = m.net.lineage.Serve
	answers[compare.Call] = m.comparison.Serve
	answers[callTokenAlive] = m.serveTokenAlive
	if m.cfg.Tracer != nil {
		answers[tracer.CallKeep] = m.cfg.Tracer.Answer
	}
	return answers
}

// home shows the member to its Tracer.
func (m *Member) home() tracer.Home {
	return tracer.Home{
		ID: m.boot.MemberID, Trails: m.meters.trails, Leader: m.Leader, Members: m.fellows, Pacer: m.pacing.Pacer,
		Ask: func(ctx context.Context, id uint64, question []byte) ([]byte, error) {
			return m.net.Call(ctx, id, tracer.CallKeep, question)
		},
	}
}

// fellows are the members, this one among them.
func (m *Member) fellows() []tracer.Fellow {
	list := m.net.Members().List()
	fellows := make([]tracer.Fellow, 0, len(list))
	for _, x := range list {
		fellows = append(fellows, tracer.Fellow{
			ID: x.ID, Name: x.Name, Sluice: x.ID != m.boot.MemberID && m.net.Sluice(x.ID),
		})
	}
	return fellows
}
