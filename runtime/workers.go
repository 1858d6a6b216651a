package runtime

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.uber.org/zap"

	"sluice/mailbox"
	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tracing"
)

// tick is the clock of all stages. A tick that is still waiting is replaced, never queued.
func (m *Member) tick(ctx context.Context) error {
	heartbeat := time.NewTicker(m.cfg.Heartbeat)
	defer heartbeat.Stop()
	pulse := time.NewTicker(100 * time.Millisecond)
	defer pulse.Stop()
	for {
		select {
		case <-heartbeat.C:
			m.replicate.Tick()
		case <-pulse.C:
			m.propose.Tick()
			m.watch.Tick()
			m.expire.Tick()
		case <-ctx.Done():
			return ctx.Err()
		case <-m.stopping:
			return nil
		}
	}
}

// revoke proposes what expire has decided, in the system lane and with root's rights.
func (m *Member) revoke(ctx context.Context) error {
	var batch []revocation
	for {
		var err error
		if batch, err = m.revoking.Receiver().Receive(ctx, batch[:0]); err != nil {
			return err
		}
		for _, r := range batch {
			if err := m.submit(ctx, r); err != nil {
				return err
			}
		}
	}
}

// submit proposes one order of expire. What is refused comes again: the lease stays due there.
func (m *Member) submit(ctx context.Context, r revocation) error {
	for _, id := range r.leases {
		req := m.asRoot(&pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: id}})
		m.depart(req, id)
		if err := m.submitOne(ctx, r.term, req); err != nil {
			return err
		}
	}
	if len(r.checkpoints) == 0 {
		return nil
	}
	list := &pb.LeaseCheckpointRequest{}
	for _, c := range r.checkpoints {
		list.Checkpoints = append(list.Checkpoints, &pb.LeaseCheckpoint{ID: c.ID, Remaining_TTL: c.Remaining})
	}
	return m.submitOne(ctx, r.term, m.asRoot(&pb.InternalRaftRequest{LeaseCheckpoint: list}))
}

// depart begins the trip of a revocation.
func (m *Member) depart(r *wire.Request, lease int64) {
	if m.cfg.Tracer == nil {
		return
	}
	r.Trip = &tracing.Trip{
		Method: "lease.revoke", Lease: lease, User: r.Username, Arrived: m.meters.clock(), Context: m.cfg.Tracer.Start(""),
	}
	if r.Trip.Context.Sampled {
		r.Trace = r.Trip.Context.Append(nil)
	}
}

func (m *Member) submitOne(ctx context.Context, term uint64, r *wire.Request) error {
	err := m.propose.SubmitAs(ctx, term, r)
	if err == nil || ctx.Err() != nil || errors.Is(err, propose.ErrStopped) {
		return ctx.Err()
	}
	m.log.Warn("failed to propose for leases", zap.Error(err))
	return nil
}

// asRoot makes a request of the server itself, which no right may refuse.
func (m *Member) asRoot(req *pb.InternalRaftRequest) *wire.Request {
	r := &wire.Request{Other: req}
	tables := m.apply.Tables()
	if tables.Auth.Enabled() {
		r.Username, r.AuthRevision = "root", tables.Auth.Revision()
	}
	return r
}

// raiseNoSpace proposes the NOSPACE alarm whenever apply asks for it.
func (m *Member) raiseNoSpace(ctx context.Context) error {
	for {
		select {
		case <-m.noSpace:
		case <-ctx.Done():
			return ctx.Err()
		case <-m.stopping:
			return nil
		}
		if err := m.RaiseNoSpace(ctx); err != nil && ctx.Err() == nil {
			m.log.Warn("failed to raise alarm", zap.Error(err)) // apply asks again with the next write
		}
	}
}

// RaiseNoSpace activates this member's NOSPACE alarm and waits until it is applied. It does nothing if the alarm is
// already active.
func (m *Member) RaiseNoSpace(ctx context.Context) error {
	for _, a := range m.Tables().Alarms {
		if a.MemberID == m.boot.local && a.Alarm == pb.AlarmType_NOSPACE {
			return nil
		}
	}
	total, _, quota := m.DBSize()
	m.log.Warn("message exceeded backend quota; raising alarm",
		zap.Int64("quota-size-bytes", quota), zap.Int64("current-db-size-bytes", total))
	result, err := m.propose.Propose(ctx, m.asRoot(&pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, MemberID: m.boot.local, Alarm: pb.AlarmType_NOSPACE,
	}}), propose.System)
	if err != nil {
		return err
	}
	return result.Err
}

// publish makes this member's name and client URLs known through the log, at every start; then the member
// is ready (contract 7.3).
func (m *Member) publish(ctx context.Context) error {
	req := &pb.InternalRaftRequest{ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
		Member_ID: m.boot.local,
		MemberAttributes: &membershippb.Attributes{
			Name: m.cfg.Name, ClientUrls: m.cfg.AdvertiseClientURLs,
		},
	}}
	for {
		result, err := m.proposeAttributes(ctx, req)
		switch {
		case err == nil && result.Err == nil:
			m.log.Info("published local member to cluster through raft",
				zap.String("local-member-id", hex(m.boot.local)),
				zap.String("local-member-attributes",
					fmt.Sprintf("{Name:%s ClientURLs:%v}", m.cfg.Name, m.cfg.AdvertiseClientURLs)),
				zap.String("cluster-id", hex(m.boot.cluster)), zap.Duration("publish-timeout", m.cfg.requestTimeout()))
			if m.alone() { // nobody need be asked: clients find the version decided
				if err := m.decideVersion(ctx); err != nil {
					return err
				}
			}
			close(m.ready)
			return nil
		case err == nil:
			return fmt.Errorf("publish the member: %w", result.Err)
		case ctx.Err() != nil || errors.Is(err, propose.ErrStopped):
			return mailbox.ErrClosed
		}
		m.log.Warn("failed to publish local member to cluster through raft",
			zap.String("local-member-id", hex(m.boot.local)), zap.Error(err))
		if !m.pause(ctx, m.cfg.Heartbeat) { // a refusal for want of a way to the leader comes at once
			return ctx.Err()
		}
	}
}

// errInSnapshot says that a snapshot has brought what was proposed.
var errInSnapshot = errors.New("the snapshot has it")

// installedPoll is how often proposeAttributes looks.
const installedPoll = 10 * time.Millisecond

// proposeAttributes is Propose for publish. The cluster may have committed the request before it makes the snapshot that
// a new member begins with: then no entry comes any more that would tell the result, but the members say it.
func (m *Member) proposeAttributes(ctx context.Context, req *pb.InternalRaftRequest) (wire.Result, error) {
	ctx, end := context.WithCancelCause(ctx)
	var looking sync.WaitGroup
	defer looking.Wait()
	defer end(nil)
	_, before := m.isPublished()
	looking.Go(func() {
		for m.pause(ctx, installedPoll) {
			if done, installed := m.isPublished(); done && installed > before {
				end(errInSnapshot)
			}
		}
	})
	result, err := m.propose.Propose(ctx, &wire.Request{Other: req}, propose.System)
	if context.Cause(ctx) == errInSnapshot {
		return wire.Result{}, nil
	}
	return result, err
}

// isPublished says whether the members know this one's name and client URLs, and how many snapshots were installed.
func (m *Member) isPublished() (done bool, installed int) {
	installed = m.apply.Installed()
	x, ok := m.apply.Tables().Members.Get(m.boot.local)
	return ok && x.Name == m.cfg.Name && slices.Equal(x.ClientURLs, m.cfg.AdvertiseClientURLs), installed
}

// pause waits for d; false is the member's end.
func (m *Member) pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-m.stopping:
	case <-ctx.Done():
	}
	return false
}

// alone says whether this member is the only one of its cluster.
func (m *Member) alone() bool {
	return len(m.apply.Tables().Members.List()) == 1
}
