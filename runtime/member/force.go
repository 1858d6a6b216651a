package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/internal/condition"
	"sluice/mailbox"
	"sluice/runtime"
	"sluice/runtime/backup/archive"
	"sluice/runtime/backup/archive/saved"
	"sluice/runtime/backup/restorable"
	"sluice/runtime/restore"
	"sluice/runtime/start/notice"
	"sluice/runtime/workers/leadership"
	"sluice/stages/apply"
	"sluice/stages/apply/members"
	"sluice/stages/wire"
	"sluice/tracing/metrics"
)

// replayEntriesMax is the size of a batch in replayAlone.
const replayEntriesMax = 1000

// forceNewCluster changes the data directory of a member that has no stages yet. The member cannot be used afterwards.
//
// Even a sole voter gets a new revision, because nothing shows whether its directory is an old copy.
func forceNewCluster(ctx context.Context, m *Member) error {
	m.cfg.Metrics = metrics.New(false) // the state is loaded again, and must be counted once
	m.applyIn = newCredited(mailbox.New[apply.Message](mailbox.Config{Name: "apply", Capacity: 1}), 1)
	if err := m.buildApply(clientEdges{apply: discardApplied{}}); err != nil {
		return err
	}
	table := m.apply.Tables().Members
	if table.Removed(m.boot.MemberID) {
		return leadership.ErrRemoved
	}
	mark := zap.String("path", m.boot.ForceMark())
	if !m.boot.BumpPending() && m.boot.ForceIsLeftOver(table) {
		m.log.Warn("ignoring --force-new-cluster, because the last start had it too; "+
			"remove the flag, or delete this file and restart to force again", mark)
		return nil
	}
	if !m.boot.BumpPending() && m.cfg.self(m.boot.ClusterID, table).Dispensable(ctx) {
		m.log.Warn("ignoring --force-new-cluster, because the other members have a quorum; "+
			"remove the flag, or stop them, delete this file and restart to force anyway", mark)
		return nil
	}
	if err := ctx.Err(); err != nil { // the peers may have had no time to respond
		return err
	}
	if err := archive.ForgetHistory(m.cfg.snapDir()); err != nil {
		return err
	}
	if !m.boot.BumpPending() { // otherwise both steps are done, and a snapshot by Reconcile would erase the request
		if err := m.boot.Reconcile(table); err != nil {
			return err
		}
		if err := m.boot.ForceNewCluster(table); err != nil {
			return err
		}
	}
	glance, cancel := context.WithTimeout(ctx, restorable.GlanceMax)
	defer cancel()
	states, unlisted := m.cfg.places().States(glance)
	loops := runtime.NewSupervisor(ctx, m.backend)
	loops.Run("backend", m.backend.Run)
	err := replayAlone(loops, m, m.boot.Entries)
	if err == nil {
		view := m.apply.View()
		revision, table := view.KV.Revision(), view.Members
		view.Release()
		m.apply.Close()
		notice.Post(m.log, m.cfg.snapDir(), m.boot.ClusterID, fmt.Sprintf("forced a new cluster from revision %d, and "+
			"removed any other members. Their data directories may hold newer writes.%s",
			revision, restorable.PassedOver(revision, states, unlisted)))
		highest, _ := saved.Latest(states) // clients may have seen its revision, even if it is not the newest
		next := restore.NextRevision(max(revision, highest.Revision), time.Now())
		err = m.boot.BumpRevision(loops.Context(), revision, next, table)
	}
	if failure := loops.Err(); failure != nil {
		err = failure
	}
	loops.Cancel(errors.New("the forced start has ended"))
	loops.Wait()
	return err
}

// forgottenForce warns of --force-new-cluster on a member that has peers again.
func forgottenForce(set bool, mark string, table func() *members.Table) func() []condition.Condition {
	return func() []condition.Condition {
		return condition.If(set && len(table().List()) > 1, condition.Setting.Warn("{member} still has "+
			"--force-new-cluster, so it cannot repair itself. Restart it without that flag. To force a new cluster again, "+
			"first delete %s.", mark,
		).See("lost-quorum"))
	}
}

// replayAlone applies committed entries and makes their effect durable. It ends the apply stage.
func replayAlone(loops *runtime.Supervisor, m *Member, entries []*raftpb.Entry) error {
	loops.Run("apply", m.apply.Run)
	loops.Run("apply-flusher", m.apply.RunFlusher)
	for batch := range slices.Chunk(entries, replayEntriesMax) {
		if err := m.applyIn.Sender(mailbox.Wait).Send(loops.Context(), apply.Batch{Entries: batch}); err != nil {
			return err
		}
	}
	m.applyIn.Close()
	for _, name := range []string{"apply", "apply-flusher"} {
		if err := loops.Await(loops.Context(), name); err != nil {
			return err
		}
	}
	return context.Cause(loops.Context())
}

// discardApplied is the output of an apply stage that runs without the others.
type discardApplied struct{}

func (discardApplied) Events(context.Context, wire.EventBatch) error     { return nil }
func (discardApplied) Leases(context.Context, []apply.LeaseChange) error { return nil }
func (discardApplied) Complete([]wire.Result)                            {}
func (discardApplied) Published(uint64)                                  {}
func (discardApplied) Acknowledge(apply.Ack)                             {}
func (discardApplied) RaiseNoSpace()                                     {}
