package member

import (
	"context"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/mailbox"
	"sluice/runtime/workers/leases"
	"sluice/stages/apply"
	"sluice/stages/apply/mvcc"
	"sluice/stages/expire"
	"sluice/stages/persist"
	"sluice/stages/propose"
	"sluice/stages/replicate"
	"sluice/stages/watch"
	"sluice/stages/wire"
)

// The few lines that translate one stage's words into another's, edge by edge.

// replicatePersist is replicate's edge to persist; credits keep room in its mailbox.
type replicatePersist struct{ m *Member }

func (e replicatePersist) Append(a replicate.Append) error {
	return e.m.persistIn.Sender(mailbox.Refuse).Send(e.m.loops.Context(), persist.Append(a))
}

func (e replicatePersist) Checkpoint(c replicate.Checkpoint) error {
	return e.m.persistIn.Sender(mailbox.Refuse).Send(e.m.loops.Context(), persist.Checkpoint(c))
}

// replicateReader is replicate's edge to the reader of the log's segments: one order is out at most.
type replicateReader struct{ m *Member }

func (e replicateReader) Reread(r replicate.Reread) error {
	return e.m.rereading.Sender(mailbox.Refuse).Send(e.m.loops.Context(), persist.Reread(r))
}

// persistOut is persist's way back.
type persistOut struct{ m *Member }

func (e persistOut) Acknowledge(a persist.Ack) error {
	e.m.replicate.Persisted(replicate.PersistAck(a))
	if a.CheckpointIndex != 0 {
		e.m.apply.CheckpointSaved(a.CheckpointIndex)
	}
	return nil
}

func (e persistOut) Reread(r persist.Rereadings) { e.m.replicate.Reread(replicate.Rereadings(r)) }

// replicateApply is replicate's edge to apply; credits keep room in its mailbox.
type replicateApply struct{ m *Member }

func (e replicateApply) Apply(b replicate.Batch) error {
	return e.m.applyIn.Sender(mailbox.Refuse).Send(e.m.loops.Context(), apply.Batch(b))
}

func (e replicateApply) Install(i replicate.Install) error {
	return e.m.applyIn.Sender(mailbox.Refuse).Send(e.m.loops.Context(), apply.Install(i))
}

func (e replicateApply) WantSnapshot()              { e.m.snapshots.Request() }
func (e replicateApply) SnapshotSpent(index uint64) { e.m.snapshots.Withdraw(index) }

// replicatePropose is replicate's way back to propose.
type replicatePropose struct{ m *Member }

func (e replicatePropose) Refuse(entries []*raftpb.Entry, why replicate.Refusal) {
	e.m.propose.Refuse(entries, propose.Refusal(why))
}
func (e replicatePropose) ReadIndexed(round, index uint64) { e.m.propose.ReadIndexed(round, index) }
func (e replicatePropose) Standing(s replicate.Standing)   { e.m.propose.Standing(propose.Standing(s)) }
func (e replicatePropose) Complete(results []wire.Result)  { e.m.propose.Complete(results) }

func (e replicatePropose) Backlog(bytes int64) {
	e.m.backlog.Store(bytes)
	e.m.propose.Backlog(bytes)
}

// applyOut is everything that apply emits.
type applyOut struct{ m *Member }

func (e applyOut) Events(ctx context.Context, b wire.EventBatch) error {
	return e.m.watch.Events(ctx, b)
}

func (e applyOut) Leases(ctx context.Context, changes []apply.LeaseChange) error {
	out := make([]expire.Change, len(changes))
	for i, c := range changes {
		out[i] = expire.Change{
			Kind: changeKinds[c.Kind], ID: c.ID, TTL: c.TTL, Remaining: c.Remaining, Leads: c.Leading, Term: c.Term,
		}
		if c.PreviousTerm > e.m.foreignTerm {
			out[i].PreviousTerm = c.PreviousTerm
		}
		if c.Kind == apply.LeaseLeading && c.Leading && e.m.versions != nil { // a Stepped member has none
			e.m.versions.Elected()
		}
	}
	return e.m.suspender.Changes(ctx, out)
}

var changeKinds = map[apply.LeaseChangeKind]expire.ChangeKind{
	apply.LeasesReset: expire.Reset, apply.LeaseGranted: expire.Granted, apply.LeaseRevoked: expire.Revoked,
	apply.LeaseCheckpointed: expire.Checkpointed, apply.LeaseLeading: expire.Leading,
}

func (e applyOut) Complete(results []wire.Result) { e.m.propose.Complete(results) }

func (e applyOut) Published(index uint64) {
	e.m.applied.set(index)
	e.m.propose.Published(index)
}

func (e applyOut) Acknowledge(a apply.Ack) {
	ack := replicate.ApplyAck{Batches: a.Batches, Index: a.Index, Responses: a.Responses, Checkpoint: a.Checkpoint}
	for _, v := range a.Verdicts {
		if v.Result.Term == e.m.replicate.LeaderTerm() {
			e.m.changes.Count(v.Change, v.Result.Err)
		}
		ack.Verdicts = append(ack.Verdicts, replicate.Verdict(v))
	}
	e.m.replicate.Applied(ack)
}

func (e applyOut) RaiseNoSpace() { e.m.noSpace.Notify() }

// progress tells propose how far the log has come.
type progress struct{ m *Member }

func (p progress) Committed() uint64 { return p.m.replicate.Committed() }
func (p progress) Applied() uint64   { return p.m.applied.get() }
func (p progress) Installed() int    { return p.m.apply.Installed() }

// history is where watch reads what its window no longer holds.
type history struct{ m *Member }

func (h history) Acquire() watch.HistoryView {
	view := h.m.apply.View()
	return historyView{view.KV, view}
}

type historyView struct {
	*mvcc.View
	held *apply.View
}

func (h historyView) Release() { h.held.Release() }

// expireOut is where expire's decisions go: the revoker, which may wait for propose in its place.
type expireOut struct{ m *Member }

// standing is what expire asks before it renews or revokes: a leader that has stepped down without hearing of
// a successor may not, however fresh its clock.
type standing struct{ m *Member }

func (s standing) Fresh(term uint64) bool {
	return term != 0 && s.m.replicate.LeaderTerm() == term && s.m.replicate.Fresh()
}

func (s standing) Follows() bool {
	now := s.m.replicate.Standing()
	return now.Leader != 0 && !now.Leading
}

// Revoke takes all or nothing: one message, so that the pace does not hang on the mailbox's size.
func (e expireOut) Revoke(term uint64, ids []int64) int {
	order := leases.Revocation{Term: term, Leases: slices.Clone(ids)}
	if e.m.revoking.Sender(mailbox.Refuse).Send(e.m.loops.Context(), order) != nil {
		return 0
	}
	return len(ids)
}

func (e expireOut) Checkpoint(term uint64, cps []expire.Checkpoint) bool {
	order := leases.Revocation{Term: term, Checkpoints: cps}
	return e.m.revoking.Sender(mailbox.Refuse).Send(e.m.loops.Context(), order) == nil
}

func (e expireOut) Barrier(ctx context.Context) error {
	if err := e.m.propose.Barrier(ctx, nil); err != nil {
		return fmt.Errorf("read barrier: %w", err)
	}
	return nil
}
