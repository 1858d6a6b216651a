package monitor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/system"
	"sluice/runtime/workers/worker"
	"sluice/stages/propose"
)

// CheckOrFence runs the initial check, and fences the member where that is better than refusing its start: a fenced
// member serves no data, but still votes. A member that is already fenced skips the check.
//
// Only a member that repairs itself is fenced. Any other does not start, as in etcd: its vote could give a damaged
// peer the quorum to serve clients.
func (m *Corruption) CheckOrFence(ctx context.Context, f *fence.Fence, repairsItself bool) error {
	if f.Fenced() {
		m.env.Log.Info("skipped the initial corruption check, because this member is fenced")
		return nil
	}
	switch err := m.CheckInitial(ctx); {
	case errors.Is(err, ErrOutvoted) && repairsItself:
		f.Raise(fence.DataDiffers, fence.OutvotedDetail+" in the initial corruption check")
	case errors.Is(err, ErrUndecided) && repairsItself:
		f.Raise(fence.Disputed, err.Error())
	default:
		return err
	}
	return nil
}

// ClearAlarms disarms the CORRUPT alarms that are obsolete once a scrub pass has confirmed this fenced member's data:
// its own, and the one for an unknown member if all members now agree. The caller lifts the fence only after it has
// succeeded, so the fence marker makes a restarted member try again.
func (m *Corruption) ClearAlarms(proposer system.Proposer) error {
	ctx, stop := worker.UntilStop(context.Background(), m.env)
	defer stop()
	if m.alarmed(m.env.ID) {
		if err := m.disarm(ctx, proposer, m.env.ID); err != nil {
			return err
		}
	}
	switch {
	case !m.alarmed(unknownMember):
	case m.AllAgree(ctx):
		return m.disarm(ctx, proposer, unknownMember)
	default:
		m.env.Log.Warn("kept the CORRUPT alarm for an unknown member, because a peer differs or cannot be compared; " +
			"run etcdctl alarm disarm once all members agree")
	}
	return nil
}

func (m *Corruption) alarmed(id uint64) bool {
	return slices.ContainsFunc(m.cfg.Store.Tables().Alarms, func(a *pb.AlarmMember) bool {
		return a.MemberID == id && a.Alarm == pb.AlarmType_CORRUPT
	})
}

func (m *Corruption) disarm(ctx context.Context, proposer system.Proposer, id uint64) error {
	ctx, cancel := context.WithTimeout(ctx, m.env.RequestTimeout)
	defer cancel()
	request := &pb.InternalRaftRequest{
		Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: id, Alarm: pb.AlarmType_CORRUPT},
	}
	result, err := proposer.Propose(ctx, system.AsRoot(m.cfg.Store, request), propose.System)
	if err = errors.Join(err, result.Err); err != nil {
		return fmt.Errorf("disarm the CORRUPT alarm: %w", err)
	}
	m.env.Log.Info("disarmed a CORRUPT alarm, because this member's data agrees with the majority")
	return nil
}
