package rpc

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"sluice/mailbox"
	"sluice/server/conn/transport"
	"sluice/server/rpc/calltrace"
	"sluice/server/rpc/lockpb"
	"sluice/tracing"
	"sluice/tracing/tracer"
)

// exporter takes no spans, but the tracer samples for it.
type exporter struct{}

func (exporter) Room() bool            { return false }
func (exporter) Export([]tracing.Span) {}

// told is a served member whose tracer holds every request for slow.
type told struct {
	*testServer
	conn   *grpc.ClientConn
	client string // its address
	tracer *tracer.Tracer
	ended  chan error
}

func serveTold(t *testing.T, cfg tracer.Config) *told {
	cfg.Name = "m1"
	s := &told{tracer: tracer.NewTracer(cfg), ended: make(chan error, 1)}
	s.tracer.Settle(tracer.Home{
		ID: testMemberID, Trails: tracing.NewTrails(0), Leader: func() uint64 { return testMemberID },
		Members: func() []tracer.Fellow { return nil },
	})
	go func() { s.ended <- s.tracer.Run(context.Background()) }()
	s.testServer = newServer(t, func(c *Config, _ *transport.ListenConfig) { c.Tracer = s.tracer })
	client := make(chan string, 1)
	conn, err := grpc.NewClient(s.address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			if err == nil {
				client <- c.LocalAddr().String()
			}
			return c, err
		}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.Connect()
	s.conn, s.client = conn, <-client
	return s
}

// records ends the tracer and returns what it has told, the oldest first.
func (s *told) records(t *testing.T) (list []tracer.Record) {
	t.Helper()
	s.tracer.Close()
	if err := <-s.ended; !errors.Is(err, mailbox.ErrClosed) {
		t.Fatal(err)
	}
	for _, r := range s.tracer.Slow() {
		list = append([]tracer.Record{r}, list...)
	}
	return list
}

// Every unary call, hot or generated, and a range stream has a trip that says who asked for what, how it ended and
// which entry and revision it is about. Of a lock, only the steps can be slow.
func TestTripsOfCalls(t *testing.T) {
	s := serveTold(t, tracer.Config{Slow: time.Nanosecond})
	kv, ctx := pb.NewKVClient(s.conn), t.Context()
	const trace = "4bf92f3577b34da6a3ce929d0e0e4736"
	named := metadata.AppendToOutgoingContext(ctx, calltrace.Traceparent, "00-"+trace+"-00f067aa0ba902b7-00")
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(kv.Put(named, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 1000)}))
	must(kv.Range(ctx, &pb.RangeRequest{Key: []byte("k")}))
	must(kv.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("k")}}},
	}}))
	_, err := kv.Put(ctx, &pb.PutRequest{})
	if status.Code(err) != codes.InvalidArgument {
		t.Fatal(err)
	}
	must(pb.NewLeaseClient(s.conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 7, TTL: 100}))
	must(pb.NewClusterClient(s.conn).MemberList(ctx, &pb.MemberListRequest{Linearizable: true}))
	must(lockpb.NewLockClient(s.conn).Lock(ctx, &lockpb.LockRequest{Name: []byte("l"), Lease: 7}))
	must(lockpb.NewLockClient(s.conn).Unlock(ctx, &lockpb.UnlockRequest{Key: []byte("l/7")}))
	stream, err := kv.RangeStream(ctx, &pb.RangeRequest{Key: []byte("k")})
	for err == nil {
		_, err = stream.Recv()
	}
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	beat, err := pb.NewLeaseClient(s.conn).LeaseKeepAlive(ctx)
	must(beat, err)
	must(nil, beat.Send(&pb.LeaseKeepAliveRequest{ID: 7}))
	must(beat.Recv())

	want := []struct {
		method   string
		code     string
		proposed bool
		revision int64
		bytes    int64 // at least
	}{
		{"/etcdserverpb.KV/Put", "OK", true, 2, 1000},
		{"/etcdserverpb.KV/Range", "OK", false, 2, 1000},
		{"/etcdserverpb.KV/Txn", "OK", false, 2, 1000},
		{"/etcdserverpb.KV/Put", "INVALID_ARGUMENT", false, 0, 0},
		{"/etcdserverpb.Lease/LeaseGrant", "OK", true, 2, 4},
		{"/etcdserverpb.Cluster/MemberList", "OK", false, 0, 10},
		{"/v3lockpb.Lock/Lock", "OK", true, 3, 3},
		{"/v3lockpb.Lock/Unlock", "OK", true, 4, 3},
		{"/etcdserverpb.KV/RangeStream", "OK", false, 4, 1000},
		{"/etcdserverpb.Lease/LeaseKeepAlive", "OK", false, 0, 2},
	}
	got := s.records(t)
	if len(got) != len(want) {
		t.Fatalf("%d records, want %d: %+v", len(got), len(want), got)
	}
	for i, w := range want {
		r := got[i]
		if r.Method != w.method || r.Code != w.code || r.Client != s.client || r.Member != "m1" {
			t.Errorf("record %d is of %s from %s with %s, want %s from %s with %s",
				i, r.Method, r.Client, r.Code, w.method, s.client, w.code)
		}
		if (r.Index != 0) != w.proposed || (r.Term != 0) != w.proposed || r.Revision != w.revision || r.Bytes < w.bytes {
			t.Errorf("%s: entry %d of term %d, revision %d, %d bytes", r.Method, r.Index, r.Term, r.Revision, r.Bytes)
		}
		if (r.Trace == trace) != (i == 0) {
			t.Errorf("%s belongs to trace %q", r.Method, r.Trace)
		}
		if r.Took <= 0 || r.Took > patience {
			t.Errorf("%s took %v", r.Method, r.Took)
		}
	}
}

// A proposal has the client's sampling decision, and the call's own span.
func TestProposalsCarryTheirContext(t *testing.T) {
	parent := [8]byte{0x00, 0xf0, 0x67, 0xaa, 0x0b, 0xa9, 0x02, 0xb7}
	s := serveTold(t, tracer.Config{Exporter: exporter{}, Spans: 1000})
	kv, leases := pb.NewKVClient(s.conn), pb.NewLeaseClient(s.conn)
	for _, c := range []struct {
		header  string
		sampled bool
	}{
		{"", false},
		{"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00", false},
		{"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", true},
		{"01-nonsense", false},
	} {
		ctx := t.Context()
		if c.header != "" {
			ctx = metadata.AppendToOutgoingContext(ctx, calltrace.Traceparent, c.header)
		}
		for name, call := range map[string]func() error{
			"put":   func() error { _, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("k")}); return err },
			"grant": func() error { _, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 100}); return err },
		} {
			if err := call(); err != nil {
				t.Fatal(err)
			}
			context := s.m.trace.Swap(nil)
			ok := context.Sampled
			if ok != c.sampled || ok && (context.Trace[0] != 0x4b || context.Span == parent) {
				t.Errorf("%s of %q carries %+v, %t", name, c.header, context, ok)
			}
		}
	}
	s.records(t)
}
