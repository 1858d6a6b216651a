package runtime

import (
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"sluice/runtime/internal/space"
	"sluice/stages/apply"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// LowSpace describes the volume because of which this member has raised NOSPACE. It returns nil if there is none.
func (m *Member) LowSpace() error {
	if m.space == nil {
		return nil
	}
	return m.space.Shortage()
}

// buildSpaceGuard connects the volumes to the stages.
func (m *Member) buildSpaceGuard() {
	if m.volumes == nil {
		return
	}
	inboxes := m.replicate.Mailboxes()
	m.space = space.NewGuard(m.env, m.volumes, space.GuardConfig{
		Alarm: m.alarms, Reclaim: m.reclaimLog,
		Load: func() (l space.Load) {
			for _, box := range inboxes {
				l.Queued += box.Stats().Bytes
			}
			l.Queued += m.backlog.Load()
			l.Unflushed = m.backend.UnflushedBytes()
			total, inUse := m.backend.Size()
			l.Database, l.FreePages = total, total-inUse
			return l
		},
	})
}

// ifGuarded returns run for a member that guards its volumes, and otherwise a worker that ends at once.
func (m *Member) ifGuarded(run runFunc) runFunc {
	if m.space == nil {
		return func(context.Context) error { return nil }
	}
	return run
}

// logCramped reports whether old log segments should be given up at once. --max-wals=0 keeps them all.
func (m *Member) logCramped() bool { return m.cfg.WALsMax > 0 && m.boot.WAL.Cramped() }

// checkpointWanted reports whether an early snapshot would free space.
func (m *Member) checkpointWanted() bool { return m.logCramped() && m.boot.WAL.Releasable() }

// reclaimLog purges ahead of the regular pass, which reports any errors.
func (m *Member) reclaimLog() {
	if m.logCramped() {
		_ = m.boot.WAL.Purge(1)
		_ = m.boot.Snap.Purge(m.cfg.SnapshotsMax)
	}
}

// proposeWithRoom proposes r if the volumes have room for it.
func (m *Member) proposeWithRoom(ctx context.Context, r *wire.Request, lane propose.Lane) (wire.Result, error) {
	cost := apply.Cost(r)
	if cost == 0 {
		return m.propose.Propose(ctx, r, lane)
	}
	// Apply would reject the request too, but only after it has taken space in every member's log. The barrier makes
	// sure that the alarm was not disarmed through another member.
	if cost <= m.cfg.RequestBytesMax && m.onlyNoSpace() {
		if err := m.propose.Barrier(ctx, nil); err != nil {
			return wire.Result{}, err
		}
		if m.onlyNoSpace() {
			return wire.Result{Err: apply.ErrNoSpace}, nil
		}
	}
	if err := m.space.Admit(ctx, cost); err != nil {
		return wire.Result{}, err
	}
	defer m.space.Done(cost)
	return m.propose.Propose(ctx, r, lane)
}

// onlyNoSpace reports whether a NOSPACE alarm is active, and no CORRUPT alarm, whose error takes precedence.
func (m *Member) onlyNoSpace() bool {
	alarms := m.apply.Tables().Alarms
	has := func(kind pb.AlarmType) bool {
		return slices.ContainsFunc(alarms, func(a *pb.AlarmMember) bool { return a.Alarm == kind })
	}
	return has(pb.AlarmType_NOSPACE) && !has(pb.AlarmType_CORRUPT)
}

// withRoom drops the appends and forwarded proposals that would fill a volume. To raft they are lost messages: the
// leader sends an append again, and a proposal times out.
func (m *Member) withRoom(msgs []*raftpb.Message) []*raftpb.Message {
	if m.space == nil {
		return msgs
	}
	var accepted int64
	var kept []*raftpb.Message // a copy, from the first dropped message on
	for i, msg := range msgs {
		var bytes int64
		for _, e := range msg.GetEntries() {
			bytes += int64(len(e.GetData()))
		}
		logged := msg.GetType() == raftpb.MsgApp || msg.GetType() == raftpb.MsgProp
		if logged && bytes > 0 && !m.space.Accept(bytes, accepted) {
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
