package rpc

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"sluice/server/internal/clientconn"
	"sluice/server/internal/loads"
	"sluice/server/internal/response"
	"sluice/stages/wire"
)

// HeaviestClients returns the clients with the most traffic in the last minute, heaviest first.
//
// Users are named only while authentication is on, because only root can see the result then.
func (s *Server) HeaviestClients(most int) []loads.Client {
	return s.loads.Clients(most, s.authTable().Enabled())
}

// Rates returns this member's load in a window of up to a minute, without watchers and leases.
func (s *Server) Rates(window time.Duration) loads.Report { return s.loads.Report(window) }

// Top is Rates with the watchers and leases. It takes time in proportion to the number of watchers.
func (s *Server) Top(window time.Duration) loads.Report {
	r := loads.Merge(s.Rates(window), loads.Watchers(s.watches.EachWatcher))
	v := s.m.View()
	defer v.Release()
	r.Leases = s.loads.Leases.List(func(id int64) (key string, live bool) {
		key, _ = v.Leases.NextKey(id, "")
		_, live = v.Leases.Get(id)
		return key, live
	})
	return r
}

// countCall counts a finished KV call for its client.
func (s *Server) countCall(ctx context.Context, c *call, sent int, took time.Duration) {
	times := s.loads.Sample(c.bytes+sent, c.trip.Work)
	if times == 0 {
		return
	}
	conn := clientconn.FromContext(ctx)
	if conn == nil {
		return
	}
	l := loads.Load{Requests: 1, Received: float64(c.bytes), Sent: float64(sent), Seconds: took.Seconds()}
	if c.reads() {
		l.Reads = 1
	} else if c.kind != callCompact {
		l.Writes = 1
	}
	from := loads.Source{Host: conn.Host(), User: c.trip.User, Key: c.key()}
	if c.told == nil {
		from.User = conn.User()
	}
	s.loads.Add(from, l, times)
}

// count counts any other call or message for the last user of its connection, which may be nil.
func (s *Server) count(conn *clientconn.Conn, l loads.Load) {
	if times := s.loads.Sample(int(l.Received+l.Sent), 0); times > 0 && conn != nil {
		s.loads.Add(loads.Source{Host: conn.Host(), User: s.userOf(conn)}, l, times)
	}
}

// holdLease records that a client has granted or renewed a lease. conn may be nil.
func (s *Server) holdLease(conn *clientconn.Conn, id int64) {
	if conn != nil {
		s.loads.Leases.Hold(id, conn.Host(), s.userOf(conn))
	}
}

func (s *Server) userOf(conn *clientconn.Conn) string {
	if user := conn.User(); user != "" && s.authTable().Enabled() {
		return user
	}
	return ""
}

// reads reports whether the request is a range or a read-only transaction.
func (c *call) reads() bool { return c.kind == callRange || c.kind == callTxn && onlyRanges(&c.txn) }

// key returns the key under whose prefix a request is counted, or nil.
func (c *call) key() []byte {
	switch c.kind {
	case callRange:
		return c.rng.Key
	case callPut:
		return c.put.Key
	case callDelete:
		return c.del.Key
	case callTxn:
		return firstKey(&c.txn)
	}
	return nil
}

// firstKey returns the key of a transaction's first operation, or else of its first comparison.
func firstKey(t *wire.TxnRequest) []byte {
	for _, branch := range [][]wire.RequestOp{t.Success, t.Failure} {
		for _, op := range branch {
			switch {
			case op.Range != nil:
				return op.Range.Key
			case op.Put != nil:
				return op.Put.Key
			case op.Delete != nil:
				return op.Delete.Key
			case op.Txn != nil:
				return firstKey(op.Txn)
			}
		}
	}
	if len(t.Compare) > 0 {
		return t.Compare[0].Key
	}
	return nil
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
