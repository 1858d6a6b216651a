package runtime

import (
	"context"
	"errors"
	"fmt"
	"io"

	"sluice/runtime/internal/repair"
	"sluice/runtime/internal/system"
	"sluice/stages/apply"
	"sluice/stages/propose"
)

// ErrRestart is the failure of a member with AutoRepair that has stopped so that the next New can repair its database.
var ErrRestart = repair.ErrRestart

// RepairTransport connects a member to its peers while New repairs its database, and it has no Network yet.
type RepairTransport interface {
	// Request sends a request for one of NetworkConfig's Answers or Streams to the peer at url, and returns the body
	// of a successful response. The caller closes it.
	Request(ctx context.Context, cluster, member uint64, url, name string, body []byte) (io.ReadCloser, error)
	// Serve responds to the named peer calls until the member's Network takes over.
	Serve(cluster uint64, calls map[string]func(request []byte) ([]byte, error))
	// PeersVerified reports whether every incoming peer connection must present a verified certificate.
	PeersVerified() bool
}

// repairs holds a running member's parts of package repair.
type repairs struct {
	donor     *repair.Donor
	arbiter   *repair.Arbiter
	requester *repair.Requester // nil if the member does not repair itself
}

// repairsItself is false with ForceNewCluster: a restart would remove the members that were added since the start.
func (c *Config) repairsItself() bool {
	return c.AutoRepair && c.RepairTransport != nil && !c.ForceNewCluster
}

// repairConfig describes the repair of a member that is not open yet.
func repairConfig(cfg Config) repair.Config {
	cfg.TrailBytes = 1 // this Member only describes the directory
	m := unopenedMember(cfg)
	return repair.Config{
		Storage: m.bootstrapConfig(), Enabled: cfg.repairsItself(),
		Transport: cfg.RepairTransport, Role: cfg.role(),
		Attempts: repair.Attempts, Interval: cfg.Election, CheckRoom: m.volumes.CheckRepair,
	}
}

// openRepaired is openAndBuild, after a repair if the database needs one.
func openRepaired(ctx context.Context, cfg Config) (m *Member, err error) {
	outcome, err := repair.Open(ctx, repairConfig(cfg), func() (err error) {
		m, err = openAndBuild(ctx, cfg)
		return err
	})
	switch {
	case errors.Is(err, repair.ErrRemoved):
		return nil, fmt.Errorf("%w: %w", err, ErrRemoved)
	case err != nil:
		return nil, err
	case outcome == repair.Repaired:
		m.cfg.Metrics.Own.Repairs.Inc()
	case outcome == repair.GaveUp && m.repairs.requester != nil:
		m.repairs.requester.Postpone()
	}
	return m, nil
}

func (m *Member) buildRepairs() {
	m.repairs.arbiter = repair.NewArbiter(m.env, &m.net, m.board, func() bool { return m.replicate.LeaderTerm() != 0 })
	m.repairs.donor = repair.NewDonor(m.env, repair.DonorConfig{
		Enabled:       m.cfg.AutoRepair,
		PeersVerified: m.cfg.RepairTransport != nil && m.cfg.RepairTransport.PeersVerified(),
		Store:         m.apply, Status: m.board.Local, Term: m.Term, Draining: m.backend.Draining,
		Applied: func() uint64 {
			view := m.View()
			defer view.Release()
			return view.Index
		},
		CommitNoop: m.commitRepairNoop, RequestPass: func() { m.scrub.RequestPass() }, // the scrubber is built later
		Sent: m.cfg.Metrics.Own.RepairCopiesSent.Inc,
	})
	if m.cfg.repairsItself() {
		m.repairs.requester = repair.NewRequester(m.env, repair.RequesterConfig{
			SnapDir: m.cfg.snapDir(), Fence: m.fence, Network: &m.net, Board: m.board, Leader: m.Leader,
			CheckRoom: m.volumes.CheckRepair,
		})
	}
}

// commitRepairNoop commits an entry without effect and waits until it is applied.
func (m *Member) commitRepairNoop(ctx context.Context) error {
	if m.propose == nil { // the caller of a Stepped member proposes all entries
		return nil
	}
	result, err := m.propose.Propose(ctx, system.AsRoot(m, apply.Mark(0)), propose.System)
	if err != nil {
		return err
	}
	return m.Applied(ctx, result.Index)
}

// streams are the peer requests whose responses have no size limit.
func (m *Member) streams() map[string]func(context.Context, []byte, io.Writer) error {
	return map[string]func(context.Context, []byte, io.Writer) error{repair.StreamCopy: m.repairs.donor.ServeCopy}
}

func (m *Member) runRepairRequester(ctx context.Context) error {
	if m.repairs.requester == nil {
		return nil
	}
	return m.repairs.requester.Run(ctx)
}

// repairAfter requests a repair if a new database cures the failure that has stopped the member.
func (m *Member) repairAfter(failure error) error {
	if m.repairs.requester == nil || !repair.Repairable(failure) {
		return failure
	}
	return m.repairs.requester.Failed(failure)
}
