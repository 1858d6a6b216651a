package space

import (
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/apply"
	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tracing"
)

// Proposer is the propose stage.
type Proposer interface {
	Propose(ctx context.Context, r *wire.Request, lane propose.Lane) (wire.Result, error)
	Barrier(ctx context.Context, trip *tracing.Trip) error
}

// Propose passes r to the propose stage if the volumes have room for it.
func (g *Guard) Propose(ctx context.Context, r *wire.Request, lane propose.Lane) (wire.Result, error) {
	cost := apply.Cost(r)
	if cost == 0 || g.volumes.cfg.NoReserve {
		return g.cfg.Proposer.Propose(ctx, r, lane)
	}
	// Apply would reject the request too, but only after it has taken space in every member's log. The barrier makes
	// sure that the alarm was not disarmed through another member.
	if cost <= g.cfg.RequestBytesMax && g.onlyNoSpace() {
		if err := g.cfg.Proposer.Barrier(ctx, nil); err != nil {
			return wire.Result{}, err
		}
		if g.onlyNoSpace() {
			return wire.Result{Err: apply.ErrNoSpace}, nil
		}
	}
	if err := g.Admit(ctx, r.Trip, cost); err != nil {
		return wire.Result{}, err
	}
	defer g.Done(cost)
	return g.cfg.Proposer.Propose(ctx, r, lane)
}

// onlyNoSpace reports whether a NOSPACE alarm is active, and no CORRUPT alarm, whose error takes precedence.
func (g *Guard) onlyNoSpace() bool {
	alarms := g.cfg.Tables().Alarms
	has := func(kind pb.AlarmType) bool {
		return slices.ContainsFunc(alarms, func(a *pb.AlarmMember) bool { return a.Alarm == kind })
	}
	return has(pb.AlarmType_NOSPACE) && !has(pb.AlarmType_CORRUPT)
}

// Filter drops the appends and forwarded proposals that would fill a volume. To Raft they are lost messages: the
// leader sends an append again, and a proposal times out.
func (g *Guard) Filter(msgs []*raftpb.Message) []*raftpb.Message {
	var accepted int64
	var kept []*raftpb.Message // a copy, from the first dropped message on
	for i, msg := range msgs {
		var bytes int64
		for _, e := range msg.GetEntries() {
			bytes += int64(len(e.GetData()))
		}
		logged := msg.GetType() == raftpb.MsgApp || msg.GetType() == raftpb.MsgProp
		// A repeated append of applied entries is no sign that the member is falling behind.
		fromLeader := msg.GetType() == raftpb.MsgApp && msg.GetIndex()+uint64(len(msg.GetEntries())) > g.cfg.Applied()
		if logged && bytes > 0 && !g.accept(bytes, accepted, fromLeader) {
			if fromLeader {
				g.missed(msg.GetCommit())
			}
			if kept == nil {
				kept = append(make([]*raftpb.Message, 0, len(msgs)), msgs[:i]...)
			}
			continue
		}
		accepted += bytes
		if kept != nil {
			kept = append(kept, msg)
		}
	}
	if kept == nil {
		return msgs
	}
	return kept
}
