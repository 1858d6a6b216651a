package rpc

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"sluice/runtime/workers/leadership"
	"sluice/server/rpc/calltrace"
	"sluice/server/serving"
	"sluice/stages/apply/members"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// snapshotBlobBytes is the data that one Snapshot message carries.
const snapshotBlobBytes = 32 << 10

// maintenanceServer has the Maintenance RPCs.
type maintenanceServer struct {
	pb.UnimplementedMaintenanceServer
	*Server
}

// Status describes this member. It needs an identity, and works without leader and on learners.
func (s *maintenanceServer) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	if err := s.known(ctx); err != nil {
		return nil, err
	}
	v := s.m.View()
	defer v.Release()
	total, inUse, quota := s.m.DBSize()
	downgrade := v.Members.Downgrade()
	out := &pb.StatusResponse{
		Header:           s.messageHeader(v.KV.Revision()),
		Version:          s.cfg.ServerVersion,
		DbSize:           total,
		DbSizeInUse:      inUse,
		DbSizeQuota:      quota,
		Leader:           s.m.Leader(),
		RaftIndex:        s.m.CommitIndex(),
		RaftAppliedIndex: s.m.AppliedIndex(),
		RaftTerm:         s.m.Term(),
		IsLearner:        v.Members.IsLearner(),
		StorageVersion:   v.StorageVersion,
		DowngradeInfo:    &pb.DowngradeInfo{Enabled: downgrade.Enabled, TargetVersion: downgrade.TargetVersion},
	}
	out.RaftIndex = max(out.RaftIndex, out.RaftAppliedIndex) // after a crash, the log's commit index can be behind
	if out.Leader == 0 {
		out.Errors = append(out.Errors, rpctypes.ErrorDesc(rpctypes.ErrGRPCNoLeader))
	}
	if err := s.state.Err(serving.Fenced); err != nil {
		out.Errors = append(out.Errors, err.Error())
	}
	for _, a := range v.Alarms {
		out.Errors = append(out.Errors, a.String())
	}
	return out, nil
}

// Alarm lists, raises or lowers alarms. All of it goes through consensus, the list too.
func (s *maintenanceServer) Alarm(ctx context.Context, r *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	if _, known := etcdserverpb.AlarmRequest_AlarmAction_name[int32(r.Action)]; !known {
		return nil, errUnknownAlarm
	}
	var err error
	switch r.Action {
	case pb.AlarmRequest_GET:
		err = s.known(ctx)
	case pb.AlarmRequest_DEACTIVATE:
		err = s.clusterAdminOr(ctx, s.cfg.MaintenanceRole)
	default:
		err = s.clusterAdmin(ctx)
	}
	if err != nil {
		return nil, err
	}
	res, err := s.propose(ctx, &wire.Request{Other: &pb.InternalRaftRequest{Alarm: r}}, propose.System)
	if err != nil {
		return nil, err
	}
	out := res.Message.(*pb.AlarmResponse)
	out.Header = s.messageHeader(res.Revision)
	return out, nil
}

// Defragment compacts the database file.
func (s *maintenanceServer) Defragment(ctx context.Context, _ *pb.DefragmentRequest) (*pb.DefragmentResponse, error) {
	if err := s.adminOr(ctx, s.cfg.MaintenanceRole); err != nil {
		return nil, err
	}
	if s.cfg.StopOnDefrag {
		defer s.state.Defragment()()
	}
	s.logger.Info("starting defragment")
	if err := s.m.Defragment(ctx); err != nil {
		s.logger.Warn("failed to defragment", zap.Error(err))
		return nil, err
	}
	s.logger.Info("finished defragment")
	return &pb.DefragmentResponse{}, nil
}

// Hash hashes the whole backend of this member.
func (s *maintenanceServer) Hash(ctx context.Context, _ *pb.HashRequest) (*pb.HashResponse, error) {
	if err := s.adminOr(ctx, s.cfg.MaintenanceRole); err != nil {
		return nil, err
	}
	started := s.cfg.Now()
	hash, err := s.m.Hash(ctx)
	if err != nil {
		return nil, err
	}
	s.cfg.Metrics.HashDuration.Observe(s.cfg.Now().Sub(started).Seconds())
	return &pb.HashResponse{Header: s.messageHeader(s.revision()), Hash: hash}, nil
}

// HashKV hashes the keys of this member up to a revision.
func (s *maintenanceServer) HashKV(ctx context.Context, r *pb.HashKVRequest) (*pb.HashKVResponse, error) {
	if err := s.adminOr(ctx, s.cfg.MaintenanceRole); err != nil {
		return nil, err
	}
	v := s.m.View()
	defer v.Release()
	hash, compact, at, err := v.KV.HashKVContext(ctx, r.Revision)
	if err != nil {
		return nil, err
	}
	return &pb.HashKVResponse{
		Header: s.messageHeader(v.KV.Revision()), Hash: hash, CompactRevision: compact, HashRevision: at,
	}, nil
}

// catchUpForSnapshot waits for every acknowledged write. Without a leader, a snapshot saves what a survivor has left. So
// it does on a leader whose followers store nothing, where a barrier would wait for them.
func (s *maintenanceServer) catchUpForSnapshot(ctx context.Context) error {
	if s.m.HasConnectedLeader() && !s.m.AwaitsFollowers() {
		if err := s.m.Barrier(ctx, nil); err == nil || s.m.HasConnectedLeader() && !s.m.AwaitsFollowers() {
			return err
		}
	}
	if s.m.HasConnectedLeader() {
		return s.applied(ctx)
	}
	return nil
}

// Snapshot sends an image of the database, then its SHA-256. As it pins a state of the file, which grows
// meanwhile and in the end waits for it, a client that stops reading loses its connection.
//
// Rule: contract/client-api.md section 11.4.
func (s *maintenanceServer) Snapshot(r *pb.SnapshotRequest, ss grpc.ServerStreamingServer[pb.SnapshotResponse]) error {
	ctx := ss.Context()
	admitted, err := s.pinUser(ctx)
	if err != nil {
		return err
	}
	if err := s.adminOr(ctx, s.cfg.BackupRole); err != nil {
		return err
	}
	s.recordAdministration(ctx, "Snapshot", r)
	if err := s.catchUpForSnapshot(ctx); err != nil {
		return err
	}
	version := s.m.Tables().StorageVersion
	size, data, err := s.m.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer data.Close()
	defer calltrace.Wait(ctx, "send").End(nil, int(size))
	progress := s.watchStall(ctx)
	defer progress.Stop()
	total, readable := zap.Int64("total-bytes", size), zap.String("size", humanize.Bytes(uint64(size)))
	stored, began := zap.String("storage-version", version), time.Now()
	s.logger.Info("sending database snapshot to client", total, readable, stored)
	sum := sha256.New()
	blob := make([]byte, snapshotBlobBytes)
	pace := s.cfg.Requests.Pace()
	for left := size; left > 0; {
		progress.Stop() // waiting for the member's checks is not the client's stall
		n, err := io.ReadFull(data, blob[:min(left, snapshotBlobBytes)])
		if err != nil {
			return fmt.Errorf("read snapshot, %d of %d bytes left: %w", left, size, err)
		}
		// The image can be newer than the permissions that admitted the call, above all on a member that was lagging.
		if err := s.adminOr(admitted, s.cfg.BackupRole); err != nil {
			return err
		}
		left -= int64(n)
		sum.Write(blob[:n])
		// Send encodes the message before it returns, so that the blob may be used again.
		m := &pb.SnapshotResponse{RemainingBytes: uint64(left), Blob: blob[:n], Version: version}
		progress.Reset(s.cfg.ReadStall)
		if err := ss.Send(m); err != nil {
			return err
		}
		pace.GiveWay()
	}
	progress.Reset(s.cfg.ReadStall)
	s.logger.Info("sending database sha256 checksum to client", total, zap.Int("checksum-size", sha256.Size))
	if err := ss.Send(&pb.SnapshotResponse{Blob: sum.Sum(nil), Version: version}); err != nil {
		return err
	}
	s.logger.Info("successfully sent database snapshot to client",
		total, readable, zap.Duration("took", time.Since(began)), stored)
	return nil
}

// MoveLeader hands leadership over. Only the leader does.
func (s *maintenanceServer) MoveLeader(ctx context.Context, r *pb.MoveLeaderRequest) (*pb.MoveLeaderResponse, error) {
	if err := s.admin(ctx); err != nil {
		return nil, err
	}
	if s.m.Leader() != s.m.MemberID() {
		return nil, rpctypes.ErrGRPCNotLeader
	}
	target, ok := s.m.Tables().Members.Get(r.TargetID)
	if !ok || target.IsLearner {
		return nil, rpctypes.ErrGRPCBadLeaderTransferee
	}
	err := s.m.MoveLeader(ctx, r.TargetID)
	if r.TargetID == s.m.MemberID() { // that has only recorded the operator's choice
		return &pb.MoveLeaderResponse{}, nil
	}
	if errors.Is(err, leadership.ErrBadTransferee) {
		return nil, rpctypes.ErrGRPCBadLeaderTransferee
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, errTransferTimeout
	}
	if err != nil {
		return nil, err
	}
	return &pb.MoveLeaderResponse{}, nil
}

// Downgrade checks, starts or ends a downgrade of the cluster version.
//
// Rule: contract/client-api.md section 11.6.
func (s *maintenanceServer) Downgrade(ctx context.Context, r *pb.DowngradeRequest) (*pb.DowngradeResponse, error) {
	if err := s.clusterAdmin(ctx); err != nil {
		return nil, err
	}
	info := &membershippb.DowngradeInfoSetRequest{}
	switch r.Action {
	case pb.DowngradeRequest_VALIDATE, pb.DowngradeRequest_ENABLE:
		target, err := s.checkDowngrade(ctx, r.Version)
		if err != nil {
			return nil, err
		}
		info.Enabled, info.Ver = true, target.String()
	case pb.DowngradeRequest_CANCEL:
	default:
		return nil, errUnknownDowngrade
	}
	if r.Action != pb.DowngradeRequest_VALIDATE {
		req := &wire.Request{Other: &pb.InternalRaftRequest{DowngradeInfoSet: info}}
		if _, err := s.propose(ctx, req, propose.System); err != nil {
			return nil, err
		}
	}
	v := s.m.View()
	defer v.Release()
	current, err := members.ParseVersion(v.Members.ClusterVersion())
	if err != nil {
		return nil, rpctypes.ErrGRPCClusterVersionUnavailable
	}
	return &pb.DowngradeResponse{
		Header: s.messageHeader(v.KV.Revision()), Version: fmt.Sprintf("%d.%d", current.Major, current.Minor),
	}, nil
}

func (s *maintenanceServer) checkDowngrade(ctx context.Context, version string) (members.Version, error) {
	target, ok := parseRelease(version)
	if !ok {
		return target, rpctypes.ErrGRPCWrongDowngradeVersionFormat
	}
	if _, err := members.ParseVersion(s.clusterVersion()); err != nil {
		return target, rpctypes.ErrGRPCClusterVersionUnavailable
	}
	if err := s.m.Barrier(ctx, calltrace.TripOf(ctx)); err != nil {
		return target, err
	}
	tables := s.m.Tables()
	current, err := members.ParseVersion(tables.Members.ClusterVersion())
	switch {
	case err != nil:
		return target, rpctypes.ErrGRPCClusterVersionUnavailable
	case target.Major != current.Major || target.Minor != current.Minor-1:
		return target, rpctypes.ErrGRPCInvalidDowngradeTargetVersion
	case tables.Members.Downgrade().Enabled:
		return target, rpctypes.ErrGRPCDowngradeInProcess
	}
	return target, nil
}

func (s *Server) clusterVersion() string {
	return s.m.Tables().Members.ClusterVersion()
}

// parseRelease reads X.Y or X.Y.Z, of which only X.Y counts.
func parseRelease(version string) (members.Version, bool) {
	if strings.Count(version, ".") == 1 {
		version += ".0"
	}
	v, err := members.ParseVersion(version)
	return v.Release(), err == nil
}
