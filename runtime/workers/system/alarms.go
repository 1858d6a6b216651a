package system

import (
	"cmp"
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"sluice/runtime/workers/worker"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// VolumeAlarmID is the member ID in the NOSPACE alarm for full volumes. It tells that alarm from those of the quota
// and of operators, which must not end by themselves. The value is that of ENOSPC. It is stored, so it must not change.
const VolumeAlarmID = 28

// Member is what Alarms needs of a member.
type Member interface {
	Store
	Proposer
	MemberID() uint64
	DBSize() (total, inUse, quota int64)
}

// Alarms raises the alarms that a member detects itself. It is safe for concurrent use.
type Alarms struct {
	Member  Member
	Log     *zap.Logger
	Largest func() zap.Field // names the largest prefixes in the log
}

// Run raises NOSPACE after each signal from apply, which cannot wait for a proposal. A learner or a fenced member
// raises none: it takes no writes, and the other voters' quotas bound its data.
func (a Alarms) Run(ctx context.Context, env worker.Env, noSpace <-chan struct{}, fenced func() bool) error {
	return worker.Each(ctx, env, noSpace, func(ctx context.Context) error {
		if fenced() || a.Member.Tables().Members.IsLearner() {
			return nil
		}
		if err := a.RaiseNoSpace(ctx); err != nil && ctx.Err() == nil {
			a.Log.Warn("failed to raise alarm", zap.Error(err)) // apply signals again on the next write
		}
		return nil
	})
}

// RaiseNoSpace activates this member's NOSPACE alarm, unless it is active, and waits until it is applied.
func (a Alarms) RaiseNoSpace(ctx context.Context) error {
	if a.NoSpaceActive() {
		return nil
	}
	total, _, quota := a.Member.DBSize()
	a.Log.Warn("message exceeded backend quota; raising alarm",
		zap.Int64("quota-size-bytes", quota), zap.Int64("current-db-size-bytes", total), a.Largest())
	return a.activateNoSpace(ctx, a.Member.MemberID())
}

// NoSpaceActive reports whether this member's NOSPACE alarm is active.
func (a Alarms) NoSpaceActive() bool { return a.active(a.Member.MemberID(), pb.AlarmType_NOSPACE) }

// VolumeAlarmActive reports whether the NOSPACE alarm for full volumes is active.
func (a Alarms) VolumeAlarmActive() bool { return a.active(VolumeAlarmID, pb.AlarmType_NOSPACE) }

// SetVolumeAlarm activates or deactivates the NOSPACE alarm for full volumes, and waits until that is applied.
func (a Alarms) SetVolumeAlarm(ctx context.Context, active bool) error {
	if active {
		return a.activateNoSpace(ctx, VolumeAlarmID)
	}
	return a.DisarmNoSpace(ctx, VolumeAlarmID)
}

func (a Alarms) activateNoSpace(ctx context.Context, id uint64) error {
	result, err := a.activate(ctx, id, pb.AlarmType_NOSPACE)
	return cmp.Or(err, result.Err)
}

// DisarmNoSpace deactivates the NOSPACE alarm of the member id and waits until that is applied.
func (a Alarms) DisarmNoSpace(ctx context.Context, id uint64) error {
	req := &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: id, Alarm: pb.AlarmType_NOSPACE}
	result, err := a.Member.Propose(ctx, AsRoot(a.Member, &pb.InternalRaftRequest{Alarm: req}), propose.System)
	return cmp.Or(err, result.Err)
}

// RaiseCorrupt proposes the CORRUPT alarm for the member id, unless it is active. 0 stands for an unknown member.
func (a Alarms) RaiseCorrupt(ctx context.Context, id uint64) error {
	if a.active(id, pb.AlarmType_CORRUPT) {
		return nil
	}
	_, err := a.activate(ctx, id, pb.AlarmType_CORRUPT)
	return err
}

func (a Alarms) active(id uint64, alarm pb.AlarmType) bool {
	return slices.ContainsFunc(a.Member.Tables().Alarms, func(m *pb.AlarmMember) bool {
		return m.MemberID == id && m.Alarm == alarm
	})
}

func (a Alarms) activate(ctx context.Context, id uint64, alarm pb.AlarmType) (wire.Result, error) {
	req := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: id, Alarm: alarm}
	return a.Member.Propose(ctx, AsRoot(a.Member, &pb.InternalRaftRequest{Alarm: req}), propose.System)
}
