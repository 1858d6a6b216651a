package member

import (
	"context"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/apply"
	"sluice/stages/replicate"
	"sluice/stages/wire"
)

// observedApply has apply's edges in a Stepped member. It drops the output for the stages that the member lacks.
type observedApply struct {
	applyOut
	observer Observer
}

func (o observedApply) Events(ctx context.Context, batch wire.EventBatch) error {
	if o.m.watch == nil {
		return nil
	}
	return o.applyOut.Events(ctx, batch)
}

func (o observedApply) Leases(ctx context.Context, changes []apply.LeaseChange) error {
	if o.m.expire == nil {
		return nil
	}
	return o.applyOut.Leases(ctx, changes)
}

func (o observedApply) Published(index uint64) {
	if o.m.propose == nil {
		o.m.applied.set(index)
		return
	}
	o.applyOut.Published(index)
}

func (o observedApply) Complete(results []wire.Result) {
	o.observer.Complete(results)
	if o.m.propose != nil {
		o.applyOut.Complete(results)
	}
}

func (o observedApply) Acknowledge(ack apply.Ack) {
	if ack.Batches > 0 {
		var entries []*raftpb.Entry
		for _, response := range ack.Responses {
			entries = append(entries, response.GetEntries()...)
		}
		o.observer.Applied(entries)
	}
	o.applyOut.Acknowledge(ack)
}

// observedReplicate is replicate's edge to propose in a Stepped member.
type observedReplicate struct {
	propose  replicatePropose
	observer Observer
}

func (o observedReplicate) each(send func(to replicate.Propose)) {
	send(o.observer)
	if o.propose.m.propose != nil {
		send(o.propose)
	}
}

func (o observedReplicate) Refuse(entries []*raftpb.Entry, why replicate.Refusal) {
	o.each(func(to replicate.Propose) { to.Refuse(entries, why) })
}

func (o observedReplicate) ReadIndexed(round, index uint64) {
	o.each(func(to replicate.Propose) { to.ReadIndexed(round, index) })
}

func (o observedReplicate) Standing(s replicate.Standing) {
	o.each(func(to replicate.Propose) { to.Standing(s) })
}

func (o observedReplicate) Backlog(bytes int64) {
	o.each(func(to replicate.Propose) { to.Backlog(bytes) })
}

func (o observedReplicate) Complete(results []wire.Result) {
	o.each(func(to replicate.Propose) { to.Complete(results) })
}
