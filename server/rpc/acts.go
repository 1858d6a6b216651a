package rpc

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/internal/calls"
	"sluice/internal/event"
	"sluice/internal/text"
	"sluice/server/conn/clientconn"
	"sluice/stages/apply/members"
	"sluice/stages/wire"
)

// callerOf describes the client of a call. The gateway's connection says nothing about when its client connected.
func callerOf(ctx context.Context) wire.Caller {
	conn := clientconn.FromContext(ctx)
	origin := conn.Origin(ctx)
	c := wire.Caller{Host: cmp.Or(origin.Host, "local"), Certificate: origin.Certificate}
	if conn != nil && !origin.JSON {
		c.Connected = conn.Accepted
	}
	return c
}

// recordChange reports who has changed the member id of list. The history merges that with its own observation.
func (s *Server) recordChange(ctx context.Context, list []members.Member, id uint64, change string) {
	i := slices.IndexFunc(list, func(m members.Member) bool { return m.ID == id })
	if i < 0 {
		return
	}
	s.cfg.Events.Add(event.MemberChange(id, list[i].Name, list[i].PeerURLs, change, s.caller(ctx)))
}

// caller describes the client of a call within a sentence.
func (s *Server) caller(ctx context.Context) string {
	from := callerOf(ctx)
	client := calls.Client{Certificate: from.Certificate, Host: from.Host}
	if who, err := s.identity(ctx); err == nil { // the token may have expired during the call
		client.User = who.User
	}
	return client.String()
}

// recordAdministration reports a successful call that changes access or alarms, or that starts a maintenance job.
func (s *Server) recordAdministration(ctx context.Context, method string, request any) {
	act, name := "called "+path.Base(method), ""
	switch r := request.(type) {
	case *pb.AlarmRequest:
		if r.Action == pb.AlarmRequest_GET {
			return
		}
		act = map[bool]string{true: "raised", false: "disarmed"}[r.Action == pb.AlarmRequest_ACTIVATE] +
			" the alarm " + r.Alarm.String()
	case *pb.DefragmentRequest, *pb.SnapshotRequest, *pb.HashKVRequest, *pb.HashRequest:
		act += " on " + event.Member
	case *pb.MoveLeaderRequest, *pb.DowngradeRequest, *pb.AuthEnableRequest, *pb.AuthDisableRequest:
	case *pb.AuthUserAddRequest, *pb.AuthUserDeleteRequest, *pb.AuthUserChangePasswordRequest,
		*pb.AuthRoleAddRequest, *pb.AuthRoleGrantPermissionRequest:
		name = r.(interface{ GetName() string }).GetName()
	case *pb.AuthRoleDeleteRequest, *pb.AuthRoleRevokePermissionRequest:
		name = r.(interface{ GetRole() string }).GetRole()
	case *pb.AuthUserGrantRoleRequest:
		name = r.User + " and the role " + r.Role
	case *pb.AuthUserRevokeRoleRequest:
		name = r.Name + " and the role " + r.Role
	default:
		return
	}
	client := s.caller(ctx)
	e := event.Act(event.Administration, client, "%s.", act).Repeatable(client + act)
	if name != "" {
		e.Names = " for " + text.Printable(text.Clip(name))
	}
	s.cfg.Events.Add(e)
}

// recordLockWait reports a client that has given up waiting for a lock.
func (s *Server) recordLockWait(ctx context.Context, waited time.Duration, key []byte, lease int64) {
	if s.stopping.Load() { // the member has ended the wait
		return
	}
	by := fmt.Sprintf("the lease %016x", lease)
	if client, known := s.loads.Leases.Holder(lease); known {
		by = client.String() + " with " + by
	}
	e := event.Act(event.Lock, s.caller(ctx), "gave up after waiting %s for a lock that is held by %s.",
		text.Duration(waited), by)
	e.Names = ", as " + text.Printable(text.Clip(key))
	s.cfg.Events.Add(e)
}
