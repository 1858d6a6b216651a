package rpc

import (
	"cmp"
	"context"
	"slices"

	"sluice/internal/calls"
	"sluice/internal/event"
	"sluice/server/internal/clientconn"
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
	from := callerOf(ctx)
	client := calls.Client{Certificate: from.Certificate, Host: from.Host}
	if who, err := s.identity(ctx); err == nil { // the token may have expired during the change
		client.User = who.User
	}
	s.cfg.Events.Add(event.MemberChange(id, list[i].Name, list[i].PeerURLs, change, client.String()))
}
