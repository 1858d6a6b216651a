package runtime

import (
	"context"
	"errors"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/mailbox"
	"sluice/runtime/internal/recovery/archive"
	"sluice/stages/apply"
	"sluice/stages/wire"
	"sluice/tracing"
)

// replayEntriesMax is the size of a batch in replayAlone.
const replayEntriesMax = 1000

// forceNewCluster changes the data directory of a member that has no stages yet. The member cannot be used afterwards.
func forceNewCluster(ctx context.Context, m *Member) error {
	m.cfg.Metrics = tracing.NewMetrics(false) // the state is loaded again, and must be counted once
	m.applyIn = newCredited(mailbox.New[apply.Message](mailbox.Config{Name: "apply", Capacity: 1}), 1)
	if err := m.buildApply(clientEdges{apply: discardApplied{}}); err != nil {
		return err
	}
	table := m.apply.Tables().Members
	if table.Removed(m.boot.MemberID) {
		return ErrRemoved
	}
	if err := archive.ForgetHistory(m.cfg.snapDir()); err != nil {
		return err
	}
	if !m.boot.BumpPending() { // otherwise both steps are done, and a snapshot by Reconcile would erase the request
		if err := m.boot.Reconcile(table); err != nil {
			return err
		}
		if err := m.boot.ForceNewCluster(table); err != nil || !m.boot.BumpPending() {
			return err
		}
	}
	loops := newSupervisor(ctx)
	loops.db = m.backend
	loops.run("backend", m.backend.Run)
	err := replayAlone(loops, m, m.boot.Entries)
	if err == nil {
		view := m.apply.View()
		revision, table := view.KV.Revision(), view.Members
		view.Release()
		m.apply.Close()
		err = m.boot.BumpRevision(loops.ctx, revision, table)
	}
	if failure := loops.err(); failure != nil {
		err = failure
	}
	loops.cancel(errors.New("the forced start has ended"))
	loops.loops.Wait()
	return err
}

// replayAlone applies committed entries and makes their effect durable. It ends the apply stage.
func replayAlone(loops *supervisor, m *Member, entries []*raftpb.Entry) error {
	loops.run("apply", m.apply.Run)
	loops.run("apply-flusher", m.apply.RunFlusher)
	for batch := range slices.Chunk(entries, replayEntriesMax) {
		if err := m.applyIn.Sender(mailbox.Wait).Send(loops.ctx, apply.Batch{Entries: batch}); err != nil {
			return err
		}
	}
	m.applyIn.Close()
	for _, name := range []string{"apply", "apply-flusher"} {
		if err := loops.await(loops.ctx, name); err != nil {
			return err
		}
	}
	return context.Cause(loops.ctx)
}

// discardApplied is the output of an apply stage that runs without the others.
type discardApplied struct{}

func (discardApplied) Events(context.Context, wire.EventBatch) error     { return nil }
func (discardApplied) Leases(context.Context, []apply.LeaseChange) error { return nil }
func (discardApplied) Complete([]wire.Result)                            {}
func (discardApplied) Published(uint64)                                  {}
func (discardApplied) Acknowledge(apply.Ack)                             {}
func (discardApplied) RaiseNoSpace()                                     {}
