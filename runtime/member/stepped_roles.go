package member

import (
	"context"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/runtime/start/join"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/roles"
	"sluice/stages/replicate"
)

// SteppedStatus is the result of a simulated status request.
type SteppedStatus struct {
	Connected bool
	Role      string // empty if the member announced nothing
	Applied   uint64
	Fenced    bool
	Silence   map[uint64]time.Duration
	Auto      bool // it has Config.Auto
}

// SteppedReview is a leader's review of the membership, between its start and its decision.
type SteppedReview struct {
	controller *roles.Controller
	host       *join.Host
	basis      roles.Basis
}

// BeginReview starts a review of the membership. It returns nil if none is due.
func (s *Stepped) BeginReview() *SteppedReview {
	basis, due := s.m.roles.Begin()
	if !due {
		return nil
	}
	return &SteppedReview{s.m.roles, s.m.host, basis}
}

// PollApplicants calls the members that have asked to join. A member with Config.Auto does that before Decide.
func (r *SteppedReview) PollApplicants(ctx context.Context) { r.basis.Applicants = r.host.Poll(ctx) }

// CheckCatchUp returns repair.ErrRestart if the member waits for data that no member has. A running one checks
// periodically.
func (s *Stepped) CheckCatchUp(ctx context.Context) error { return newCatchUp(s.m).Check(ctx) }

// Decide returns the automatic change that is due at now, or nil. The caller passes it to Raft().ProposeGuarded.
func (r *SteppedReview) Decide(
	now time.Duration, polled map[uint64]SteppedStatus,
) (*raftpb.ConfChange, replicate.Guard) {
	var peers []roles.Peer
	for _, m := range r.basis.Members {
		s := polled[m.ID]
		peer := roles.Peer{ID: m.ID, Learner: m.IsLearner, Connected: s.Connected}
		if s.Role != "" {
			peer.Status = &announce.Status{
				Role: announce.Role(s.Role), Applied: s.Applied, Fenced: s.Fenced, Silence: s.Silence, Auto: s.Auto,
			}
		}
		peers = append(peers, peer)
	}
	proposal, _ := r.controller.Decide(r.basis, now, peers)
	return proposal.Change, proposal.Guard
}
