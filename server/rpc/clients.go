package rpc

import (
	"google.golang.org/protobuf/proto"

	"sluice/server/internal/response"
)

// ClientLoad is the traffic of one host and user in the last minute.
type ClientLoad struct {
	Host string // "gateway" for JSON requests, "others" for clients beyond the tracking limit
	User string // last authenticated user of the connection; empty while authentication is off
	Load
}

// Load counts requests, including stream messages, and message bytes before compression and framing.
type Load struct {
	Requests uint64
	Received uint64 // bytes from the client
	Sent     uint64 // bytes to the client
}

// HeaviestClients returns the clients with the most traffic in the last minute, heaviest first.
//
// Users are named only while authentication is on, because only root can see the result then.
func (s *Server) HeaviestClients(most int) []ClientLoad {
	top := s.loads.Top(most, s.authTable().Enabled())
	clients := make([]ClientLoad, len(top))
	for i, c := range top {
		clients[i] = ClientLoad{Host: c.Host, User: c.User, Load: Load(c.Load)}
	}
	return clients
}

// messageBytes is the size of a message, whichever way it is encoded.
func messageBytes(m any) int {
	switch m := m.(type) {
	case *call:
		return m.bytes
	case *response.Message:
		return m.Len()
	case proto.Message:
		return proto.Size(m)
	}
	return 0
}
