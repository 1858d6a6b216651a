package rpc

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"sluice/server/rpc/calltrace"
	"sluice/server/rpc/internal/release"
	"sluice/stages/apply/auth"
	"sluice/stages/expire"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// leaseCost is what the quota counts for a lease.
const leaseCost = 64

// leaseService is the generated description, with a keepalive handler of our own.
func (s *Server) leaseService() grpc.ServiceDesc {
	d := pb.Lease_ServiceDesc
	d.Streams = slices.Clone(d.Streams)
	for i := range d.Streams {
		if d.Streams[i].StreamName == "LeaseKeepAlive" {
			d.Streams[i].Handler = func(_ any, ss grpc.ServerStream) error { return s.serveKeepAlive(ss) }
		}
	}
	return d
}

// leaseServer has the unary lease RPCs.
type leaseServer struct {
	pb.UnimplementedLeaseServer
	*Server
}

// LeaseGrant makes a lease. An id of 0 is replaced by a random one here, so that all members grant the same.
func (s *leaseServer) LeaseGrant(ctx context.Context, r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	if err := s.quota(ctx, leaseCost); err != nil {
		return nil, err
	}
	if err := s.known(ctx); err != nil {
		return nil, err
	}
	if r.ID == 0 {
		r.ID = s.randomID()
	}
	res, err := s.propose(ctx, &wire.Request{Other: &pb.InternalRaftRequest{LeaseGrant: r}}, propose.Client)
	if err != nil {
		return nil, err
	}
	s.loads.Leases.Hold(r.ID, s.senderOf(ctx).client)
	out := res.Message.(*pb.LeaseGrantResponse)
	out.Header = s.messageHeader(res.Revision)
	return out, nil
}

// LeaseRevoke ends a lease and deletes its keys.
func (s *leaseServer) LeaseRevoke(ctx context.Context, r *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	if err := s.known(ctx); err != nil {
		return nil, err
	}
	req := &wire.Request{Other: &pb.InternalRaftRequest{LeaseRevoke: r}}
	res, err := s.propose(ctx, req, propose.System)
	if release.Refused(err) && s.hasLease(r.ID) {
		res, err = s.proposeRelease(ctx, req, "lease "+strconv.FormatInt(r.ID, 16), release.Exists)
	}
	if err != nil {
		return nil, err
	}
	return &pb.LeaseRevokeResponse{Header: s.messageHeader(res.Revision)}, nil
}

func (s *Server) hasLease(id int64) bool {
	v := s.m.View()
	defer v.Release()
	_, ok := v.Leases.Get(id)
	return ok
}

// LeaseTimeToLive asks the leader. An unknown lease is no error: it has a TTL of -1.
func (s *leaseServer) LeaseTimeToLive(
	ctx context.Context, r *pb.LeaseTimeToLiveRequest,
) (*pb.LeaseTimeToLiveResponse, error) {
	who, err := s.identity(ctx)
	if err != nil {
		return nil, err
	}
	table := s.authTable()
	if err := table.CheckKnown(who); err != nil {
		return nil, err
	}
	if r.Keys {
		if err := s.leaseKeys(who, r.ID, (*auth.Table).CheckRangeEach, nil); err != nil {
			return nil, err
		}
	}
	ctx = calltrace.WithPhases(ctx)
	if err := s.applied(ctx); err != nil {
		return nil, err
	}
	out := &pb.LeaseTimeToLiveResponse{ID: r.ID, TTL: -1}
	keysCurrent := func() error { return nil }
	if r.Keys {
		var cancel context.CancelFunc
		keysCurrent, cancel = s.catchUpWithKeys(ctx)
		defer cancel()
	}
	var granted, remaining int64
	err = s.askLeader(ctx, func() error {
		granted, remaining, err = s.m.TimeToLive(ctx, r.ID)
		return err
	})
	switch {
	case errors.Is(err, expire.ErrNotFound):
	case err != nil:
		return nil, err
	default:
		out.TTL, out.GrantedTTL = remaining, granted
		if r.Keys {
			if err := keysCurrent(); err != nil {
				return nil, err
			}
			err := s.leaseKeys(who, r.ID, (*auth.Table).CheckRangeEach, func(key string) {
				out.Keys = append(out.Keys, []byte(key))
			})
			if err != nil {
				return nil, err
			}
		}
	}
	if r.Keys {
		// Only an auth change during this call matters here, not the age of the token.
		if err := s.unchanged(table.Known(who.User)); err != nil {
			return nil, err
		}
	}
	out.Header = s.messageHeader(s.revision())
	return out, nil
}

// catchUpWithKeys starts to wait for the puts that may have attached keys to a lease, so that it shares a round trip
// with the question to the leader. Call wait after the leader's response, which follows its commit index.
func (s *Server) catchUpWithKeys(ctx context.Context) (wait func() error, cancel context.CancelFunc) {
	limit, cancel := context.WithTimeoutCause(ctx, s.cfg.RequestTimeout, propose.ErrTimeout)
	done := make(chan error, 1)
	go func() { done <- s.m.AwaitAnnounced(limit) }()
	return func() error {
		if err := <-done; err != nil {
			return cmp.Or(context.Cause(limit), err)
		}
		return s.applied(ctx)
	}, cancel
}

// leaseKeys calls fn, which may be nil, for the keys of a lease if the caller has a right on each of them.
// A user with the root role is not checked, even with an outdated auth revision.
func (s *Server) leaseKeys(
	who auth.Identity, id int64, right func(*auth.Table, auth.Identity, auth.NextKey) error, fn func(string),
) error {
	v := s.m.View()
	defer v.Release()
	if v.Auth.CheckAdmin(who) != nil {
		next := func(from string) (string, bool) { return v.Leases.NextKey(id, from) }
		if err := right(v.Auth, who, next); err != nil {
			return err
		}
	}
	if fn != nil {
		v.Leases.Keys(id, func(key string) bool {
			fn(key)
			return true
		})
	}
	return nil
}

// LeaseLeases lists this member's leases. Whoever is not root needs the right to read every key of every lease.
func (s *leaseServer) LeaseLeases(ctx context.Context, _ *pb.LeaseLeasesRequest) (*pb.LeaseLeasesResponse, error) {
	who, err := s.identity(ctx)
	if err != nil {
		return nil, err
	}
	table := s.authTable()
	if err := table.CheckKnown(who); err != nil {
		return nil, err
	}
	ids, err := s.m.Leases(ctx)
	if err != nil {
		return nil, err
	}
	out := &pb.LeaseLeasesResponse{Leases: make([]*pb.LeaseStatus, 0, len(ids))}
	exempt := table.CheckAdmin(who) == nil
	for _, id := range ids {
		if !exempt {
			if err := s.leaseKeys(who, id, (*auth.Table).CheckRangeEach, nil); err != nil {
				return nil, err
			}
		}
		out.Leases = append(out.Leases, &pb.LeaseStatus{ID: id})
	}
	out.Header = s.messageHeader(s.revision())
	return out, nil
}

// leaderPolls is how often per election timeout a lease call looks whether there is a leader again.
const leaderPolls = 10

// askLeader runs a call that only the leader answers. While there is no leader it is tried again, for the request
// timeout at most. A leader may take longer: a renewal waits for the end of a lease that has run out, which an
// alarm can hold up.
func (s *Server) askLeader(ctx context.Context, call func() error) error {
	var limit <-chan time.Time
	for {
		leader := s.m.Leader() // a leader elected during the call has not been asked yet
		err := call()
		if !errors.Is(err, expire.ErrNotPrimary) || leader != 0 && s.m.Leader() == leader {
			return err
		}
		if limit == nil {
			timer := time.NewTimer(s.cfg.RequestTimeout)
			defer timer.Stop()
			limit = timer.C
		}
		select {
		case <-time.After(s.cfg.ElectionTimeout / leaderPolls):
		case <-limit:
			return rpctypes.ErrGRPCNoLeader
		case <-s.m.Done():
			return propose.ErrStopped
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
