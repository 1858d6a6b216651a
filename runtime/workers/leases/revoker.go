package leases

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"sluice/mailbox"
	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/system"
	"sluice/runtime/workers/worker"
	"sluice/stages/expire"
	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tracing"
	"sluice/tracing/tracer"
)

// Revocation is one message to the Revoker: leases to revoke, or checkpoints to record.
type Revocation struct {
	Term        uint64 // in which this member, as leader, made the decision
	Leases      []int64
	Checkpoints []expire.Checkpoint
}

// RevokerConfig connects a Revoker to its member.
type RevokerConfig struct {
	In       mailbox.Receiver[Revocation]
	Store    system.Store
	Proposer interface {
		SubmitAs(ctx context.Context, term uint64, r *wire.Request) error
	}
	Fence  *fence.Fence
	Tracer *tracer.Tracer // optional
	Clock  func() int64
}

// Revoker waits for room in the propose stage, so that the expire stage does not have to.
type Revoker struct {
	env worker.Env
	cfg RevokerConfig
}

// NewRevoker returns a Revoker for the member env.
func NewRevoker(env worker.Env, cfg RevokerConfig) *Revoker {
	return &Revoker{env: env, cfg: cfg}
}

// Run proposes revocations as root, in the system lane, until its mailbox is closed.
func (w *Revoker) Run(ctx context.Context) error {
	var batch []Revocation
	for {
		var err error
		if batch, err = w.cfg.In.Receive(ctx, batch[:0]); err != nil {
			return err
		}
		for _, r := range batch {
			if err := w.submit(ctx, r); err != nil {
				return err
			}
		}
	}
}

// Step proposes the queued revocations, in place of Run in a simulator.
func (w *Revoker) Step(ctx context.Context) error {
	batch, err := w.cfg.In.TryReceive(nil)
	for _, r := range batch {
		err = errors.Join(err, w.submit(ctx, r))
	}
	return err
}

// submit proposes one Revocation. A rejected lease stays due in the expire stage, which sends it again.
func (w *Revoker) submit(ctx context.Context, r Revocation) error {
	for _, id := range r.Leases {
		req := system.AsRoot(w.cfg.Store, &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: id}})
		w.startTrace(req, id)
		if err := w.submitOne(ctx, r.Term, req); err != nil {
			return err
		}
	}
	if len(r.Checkpoints) == 0 {
		return nil
	}
	list := &pb.LeaseCheckpointRequest{}
	for _, c := range r.Checkpoints {
		list.Checkpoints = append(list.Checkpoints, &pb.LeaseCheckpoint{ID: c.ID, Remaining_TTL: c.Remaining})
	}
	return w.submitOne(ctx, r.Term, system.AsRoot(w.cfg.Store, &pb.InternalRaftRequest{LeaseCheckpoint: list}))
}

// startTrace starts the trace of a revocation.
func (w *Revoker) startTrace(r *wire.Request, lease int64) {
	if w.cfg.Tracer == nil {
		return
	}
	r.Trip = &tracing.Trip{
		Method: "lease.revoke", Lease: lease, User: r.Username, Arrived: w.cfg.Clock(),
		Context: w.cfg.Tracer.Start(""),
	}
}

func (w *Revoker) submitOne(ctx context.Context, term uint64, r *wire.Request) error {
	if w.cfg.Fence.Fenced() { // decided before the expire stage was suspended
		return nil
	}
	err := w.cfg.Proposer.SubmitAs(ctx, term, r)
	if err == nil || ctx.Err() != nil || errors.Is(err, propose.ErrStopped) {
		return ctx.Err()
	}
	w.env.Log.Warn("failed to propose for leases", zap.Error(err))
	return nil
}
