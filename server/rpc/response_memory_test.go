package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/server/conn/transport"
	"sluice/server/rpc/response"
	"sluice/stages/wire"
	"sluice/tests/testkit/wait"
)

func awaitUsage(t *testing.T, b *response.Budget, ok func(waiting, grants int) bool) {
	t.Helper()
	wait.Until(t, func(context.Context) error {
		if _, waiting, grants := b.Usage(); !ok(waiting, grants) {
			return fmt.Errorf("%d responses wait, and %d are admitted", waiting, grants)
		}
		return nil
	})
}

func TestPausedRangeStreamOutlastsTheStallTimeout(t *testing.T) {
	s := newServer(t, func(c *Config, _ *transport.ListenConfig) { c.ReadStall = 100 * time.Millisecond })
	fill(t, s, 30)
	conn, err := grpc.NewClient(dialTCP(t, s).RemoteAddr().String(),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	stream, err := pb.NewKVClient(conn).RangeStream(wait.Context(t),
		&pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")})
	awaitUsage(t, s.budget, func(_, grants int) bool { return grants == 2 })
	// A later response that is not streamed proves that the timeout has passed.
	if later := stall(t, s); s.cfg.Transport == TransportNative {
		onlyCallReset(t, later)
	} else {
		_, _ = io.Copy(io.Discard, later) // until the server closes it
	}
	keys := 0
	for err == nil {
		var chunk *pb.RangeStreamResponse
		chunk, err = stream.Recv()
		keys += len(chunk.GetRangeResponse().GetKvs())
	}
	if keys != 30 || !errors.Is(err, io.EOF) {
		t.Errorf("the stream ended after %d keys: %v", keys, err)
	}
}

func TestWritesWithLargeResponsesWaitForMemory(t *testing.T) {
	key := []byte("k000")
	get := []wire.RequestOp{{Range: &wire.RangeRequest{Key: key}}}
	for name, r := range map[string]*wire.Request{
		"put":              {Put: &wire.PutRequest{Key: key, PrevKV: true}},
		"delete":           {DeleteRange: &wire.DeleteRangeRequest{Key: key, PrevKV: true}},
		"branch not taken": {Txn: &wire.TxnRequest{Failure: get}},
		"nested":           {Txn: &wire.TxnRequest{Success: []wire.RequestOp{{Txn: &wire.TxnRequest{Success: get}}}}},
		"failing":          {Put: &wire.PutRequest{Key: key, PrevKV: true, Lease: 7}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newServer(t, func(c *Config, _ *transport.ListenConfig) { c.ResponseBytesMax, c.ReadStall = 200<<10, time.Hour })
			fill(t, s, 1)
			ctx := wait.Context(t)
			unsent, err := s.write(ctx, &wire.Request{Txn: &wire.TxnRequest{Success: get}})
			if err != nil {
				t.Fatal(err)
			}
			done := make(chan error, 1)
			go func() {
				m, err := s.write(ctx, r)
				if err == nil {
					m.Free()
				}
				done <- err
			}()
			awaitUsage(t, s.writes.Budget, func(waiting, _ int) bool { return waiting == 1 })
			_, putErr := s.kv(t).Put(ctx, &pb.PutRequest{Key: []byte("small"), PrevKv: true})
			_, getErr := s.kv(t).Range(ctx, &pb.RangeRequest{Key: key})
			if err := errors.Join(putErr, getErr); err != nil || len(done) > 0 {
				t.Fatalf("small writes and reads must pass the waiting write: %v", err)
			}
			unsent.Free()
			if err := <-done; (err != nil) != (name == "failing") {
				t.Errorf("got error %v", err)
			}
			if _, _, grants := s.writes.Usage(); grants != 0 {
				t.Errorf("%d reservations are left", grants)
			}
		})
	}
}

func TestUnreadWriteResponseDelaysOthersOnlyForAWhile(t *testing.T) {
	s := newServer(t, func(c *Config, _ *transport.ListenConfig) { c.ResponseBytesMax, c.ReadStall = 200<<10, time.Second })
	fill(t, s, 1)
	get := []wire.RequestOp{{Range: &wire.RangeRequest{Key: []byte("k000")}}}
	for range 2 {
		unread, err := s.write(wait.Context(t), &wire.Request{Txn: &wire.TxnRequest{Success: get}})
		if err != nil {
			t.Fatal(err)
		}
		defer unread.Free()
	}
}

// fullWriteBudget returns a server in which a write that reads k000 must wait for memory.
func fullWriteBudget(t *testing.T, requestTimeout time.Duration) *testServer {
	s := newServer(t, func(c *Config, _ *transport.ListenConfig) {
		c.ResponseBytesMax, c.RequestTimeout = 200<<10, requestTimeout
	})
	fill(t, s, 1)
	grant, err := s.writes.Acquire(t.Context(), response.Requester{}, 200<<10, s.cfg.Buffers)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { grant.Release() }) // a method value would not keep the grant from being collected
	return s
}

func TestWriteWaitingForMemoryTimesOutIfNothingIsApplied(t *testing.T) {
	s := fullWriteBudget(t, 50*time.Millisecond)
	_, err := s.kv(t).Put(wait.Context(t), &pb.PutRequest{Key: []byte("k000"), PrevKv: true})
	if !errors.Is(err, rpctypes.ErrGRPCTimeout) {
		t.Errorf("got %v", err)
	}
}

func TestWriteWithoutPermissionReservesNoMemory(t *testing.T) {
	s, ctx := fullWriteBudget(t, time.Hour), wait.Context(t)
	_, alice := enableAuth(t, s.dial(t))
	for want, ctx := range map[error]context.Context{
		rpctypes.ErrGRPCUserEmpty:        ctx,
		rpctypes.ErrGRPCInvalidAuthToken: as(ctx, "token", "unknown.1"),
		rpctypes.ErrGRPCPermissionDenied: as(ctx, "token", alice),
	} {
		_, err := s.kv(t).DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("k000"), PrevKv: true})
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
