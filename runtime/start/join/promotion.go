package join

import (
	"context"
	"fmt"
	"sync/atomic"

	"go.uber.org/zap"

	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
)

// Promotion delays the readiness of a learner that its leader is going to promote. An operator stops the next member
// as soon as this one is ready, and the quorum then needs its vote.
//
// A nil Promotion, for a member without auto or a replica, delays nothing.
type Promotion struct {
	Due       func() bool // the member is a learner, and should vote
	Standby   bool
	Leader    func() uint64
	Connected func(id uint64) bool
	Status    func(ctx context.Context, id uint64) (announce.Status, error)

	waiting atomic.Bool // written by Await, read by CatchUp
}

// Await returns once the member votes, or has a leader that leaves the promotion to an operator.
func (p *Promotion) Await(ctx context.Context, env worker.Env) error {
	if p == nil {
		return nil
	}
	calls, cancel := worker.UntilStop(ctx, env)
	defer cancel()
	for p.Due() {
		if p.manual(calls, env) {
			env.Log.Warn("the leader may not promote this learner by itself",
				zap.String("command", fmt.Sprintf("etcdctl member promote %x", env.ID)))
			break
		}
		p.waiting.Store(true)
		if err := worker.Sleep(ctx, env, env.Heartbeat); err != nil {
			return err
		}
	}
	return nil
}

// manual reports whether the leader is known not to promote it. A leader that does not respond proves nothing.
func (p *Promotion) manual(ctx context.Context, env worker.Env) bool {
	ctx, cancel := context.WithTimeout(ctx, env.Election)
	defer cancel()
	status, unsupported, err := announce.Probe(ctx, p.Leader(), p.Status, p.Connected)
	if err != nil {
		return unsupported
	}
	return !status.Auto || p.Standby && !status.PromotesStandbys
}

func (p *Promotion) awaited() bool { return p != nil && p.waiting.Load() }

func (p *Promotion) due() bool { return p != nil && p.Due() }
