package rpc

import (
	"context"
	"path"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"sluice/internal/calls"
	"sluice/internal/clientapi"
	"sluice/internal/loads"
	"sluice/server/conn/clientconn"
	"sluice/server/rpc/calltrace"
	"sluice/server/rpc/response"
	"sluice/stages/wire"
)

// Top returns this member's load with its watchers and leases. It takes time in proportion to the number of watchers.
func (s *Server) Top(window time.Duration) loads.Report {
	r := loads.Merge(s.loads.Report(window, 0), loads.Watchers(s.watches.EachWatcher))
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
func (s *Server) countCall(ctx context.Context, c *call, sent int, took time.Duration, err error) {
	from := s.senderOf(ctx)
	if c.told != nil {
		from.client.User = c.trip.User
	}
	finished := from.call(kvMethods[c.kind], c.bytes, sent, took, err)
	if c.chunks {
		finished.Method = "RangeStream"
	}
	finished.Key = c.key()
	if c.reads() {
		finished.Reads = 1
	} else if c.kind != callCompact {
		finished.wrote()
	}
	if c.trip.Work > 0 {
		finished.setWork(c.trip.Work, c.rangeKey())
	}
	s.loads.Finish(&finished.Call)
}

// countUnary counts any other unary call. took is 0 for one that waits for other clients.
func (s *Server) countUnary(ctx context.Context, m *method, received, sent int, took time.Duration, err error) {
	finished := s.senderOf(ctx).call(path.Base(m.name), received, sent, took, err)
	if clientapi.IsWrite(finished.Method) {
		finished.wrote()
	}
	if trip := calltrace.TripOf(ctx); trip != nil && m.name == pb.Lease_LeaseRevoke_FullMethodName {
		finished.Work = trip.Work
	}
	s.loads.Finish(&finished.Call)
}

// count counts a message on a stream.
func (s *Server) count(from sender, l loads.Load) {
	if times := s.loads.Sample(int(l.Received+l.Sent), 0); times > 0 {
		s.loads.Add(loads.Source{Client: s.clientOf(from)}, l, times)
	}
}

// sender is who makes a call or has opened a stream.
type sender struct {
	conn    *clientconn.Conn // nil if its last user says nothing about this call
	client  calls.Client
	address string
}

func (s *Server) senderOf(ctx context.Context) sender {
	conn := clientconn.FromContext(ctx)
	origin := conn.Origin(ctx)
	from := sender{client: calls.Client{Certificate: origin.Certificate, Host: origin.Host}, address: origin.Address}
	if !origin.JSON { // the gateway's clients share a connection
		from.conn = conn
	}
	from.client = s.clientOf(from)
	return from
}

// clientOf names a sender by the last user of its connection.
func (s *Server) clientOf(from sender) calls.Client {
	if from.conn != nil && from.conn.User() != "" && s.authTable().Enabled() {
		from.client.User = from.conn.User()
	}
	return from.client
}

type finishedCall struct{ loads.Call }

func (from sender) call(method string, received, sent int, took time.Duration, err error) finishedCall {
	c := finishedCall{loads.Call{Method: method, Address: from.address}}
	c.Client, c.Load = from.client, loads.Load{
		Requests: 1, Received: float64(received), Sent: float64(sent), Seconds: took.Seconds(),
	}
	if err != nil {
		c.Errors = 1
	}
	return c
}

func (c *finishedCall) wrote() {
	c.Writes = 1
	if c.Errors == 0 {
		c.Written = c.Received
	}
}

// setWork enters the working time, unless the call has neither a range nor much data.
func (c *finishedCall) setWork(work time.Duration, rangeKey []byte) {
	const smallBytes = 32 << 10
	if rangeKey != nil {
		c.Work, c.Range = work, rangeKey
	} else if c.Received+c.Sent > smallBytes {
		c.Work, c.Range = work, c.Key
	}
}

var kvMethods = [...]string{
	callRange: "Range", callPut: "Put", callDelete: "DeleteRange", callTxn: "Txn", callCompact: "Compact",
}

// rangeKey returns the start of the first key range of a request, or nil if it has only single keys.
func (c *call) rangeKey() []byte {
	switch {
	case c.kind == callRange && len(c.rng.RangeEnd) > 0, c.kind == callDelete && len(c.del.RangeEnd) > 0:
		return c.key()
	case c.kind == callTxn:
		return rangeKey(&c.txn)
	}
	return nil
}

// rangeKey returns the start of the first key range that a transaction compares, reads or deletes, or nil.
func rangeKey(r *wire.TxnRequest) []byte {
	for i := range r.Compare {
		if c := &r.Compare[i]; len(c.RangeEnd) > 0 {
			return c.Key
		}
	}
	for _, ops := range [][]wire.RequestOp{r.Success, r.Failure} {
		for _, op := range ops {
			switch {
			case op.Range != nil && len(op.Range.RangeEnd) > 0:
				return op.Range.Key
			case op.Delete != nil && len(op.Delete.RangeEnd) > 0:
				return op.Delete.Key
			case op.Txn != nil:
				if key := rangeKey(op.Txn); key != nil {
					return key
				}
			}
		}
	}
	return nil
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
