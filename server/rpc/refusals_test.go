package rpc

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"sluice/runtime/workers/space"
	"sluice/server/conn/transport"
	"sluice/tests/testkit/wait"
)

// testSpace lets a testMember run out of space.
type testSpace struct {
	mu  sync.Mutex
	ctx context.Context
	end context.CancelCauseFunc
}

func (s *testSpace) KeepingUp() context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx == nil {
		s.ctx, s.end = context.WithCancelCause(context.Background())
	}
	return s.ctx
}

func (s *testSpace) fillVolume() {
	s.KeepingUp()
	s.end(space.ErrOutOfSpace)
}

// impairedServer returns a server that cannot serve for the named cause.
func impairedServer(t *testing.T, cause string, othersServe bool) *testServer {
	s := newServer(t, func(c *Config, _ *transport.ListenConfig) {
		c.ElectionTimeout, c.ServedElsewhere = time.Millisecond, func() bool { return othersServe }
		c.Transport = TransportNative
		if cause == "unready" {
			c.Ready = make(chan struct{})
		}
	})
	switch cause {
	case "fenced":
		s.m.raiseFence()
	case "full":
		s.m.fillVolume()
	case "unready":
		s.m.leader.Store(0)
	case "removed":
		s.m.removed.Store(true)
	}
	return s
}

// refusalText returns the code, text and reason of a refusal, or "" for any result of the handler.
func refusalText(err error) string {
	st := status.Convert(err)
	if st.Code() != codes.Unavailable && !strings.Contains(st.Message(), "fenced") {
		return ""
	}
	text := fmt.Sprint(st.Code(), ": ", st.Message())
	for _, detail := range st.Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			text += " " + info.Domain + "/" + info.Reason
		}
	}
	return text
}

// refusals calls every method as etcd's Go client does, and returns the refusals by service and method.
func refusals(t *testing.T, s *testServer) map[string]string {
	conn, got := s.dial(t), map[string]string{}
	ctx := metadata.AppendToOutgoingContext(wait.Context(t), "client-api-version", "3.7")
	get := &pb.RangeRequest{Key: []byte("k"), Serializable: true}
	_, err := pb.NewKVClient(conn).Range(ctx, get)
	got["KV/SerializableRange"] = refusalText(err)
	_, err = pb.NewKVClient(conn).Txn(ctx, &pb.TxnRequest{
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: get}}},
	})
	got["KV/SerializableTxn"] = refusalText(err)
	for method := range s.methods {
		got[method[strings.LastIndexByte(method, '.')+1:]] = refusalText(callEmpty(ctx, conn, method))
	}
	_, err = pb.NewKVClient(conn).Txn(ctx, &pb.TxnRequest{ // an empty one would be serializable
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: get.Key}}}},
	})
	got["KV/Txn"] = refusalText(err)
	return got
}

// Clients match on these codes and texts.
func TestRefusalsKeepTheirReleasedCodesAndTexts(t *testing.T) {
	const (
		diagnostics = "Status Hash HashKV Check List Health/Watch "
		local       = "Snapshot Defragment "
		stale       = "SerializableRange SerializableTxn "
		retried     = "Range SerializableRange RangeStream Watch/Watch LeaseKeepAlive LeaseTimeToLive LeaseLeases " +
			"MemberList UserGet UserList RoleGet RoleList Observe"
	)
	for _, row := range []struct{ cause, text, reason, served, servedAlone string }{
		{"fenced", "is fenced because its data cannot be trusted", "", diagnostics + "MoveLeader", ""},
		{"full", "is out of disk space", " sluice/OUT_OF_DISK_SPACE", diagnostics + local + "MoveLeader", stale},
		{"unready", "has not reached a quorum since its restart", " sluice/NO_QUORUM",
			diagnostics + local, stale + "RangeStream MemberList Authenticate"},
	} {
		for _, othersServe := range []bool{false, true} {
			for method, got := range refusals(t, impairedServer(t, row.cause, othersServe)) {
				in := func(list string) bool {
					names := strings.Fields(list)
					return slices.Contains(names, method) || slices.Contains(names, path.Base(method))
				}
				want := "Unavailable: there is no connection available" + row.reason
				switch {
				case in(row.served), in(row.servedAlone) && !othersServe:
					want = ""
				case in(local):
					want = "FailedPrecondition: etcdserver: member " + row.text
				case in(retried):
					want = "Unavailable: etcdserver: member " + row.text + row.reason
				}
				if got != want {
					t.Errorf("%s, others serve: %t, %s: got %q, want %q", row.cause, othersServe, method, got, want)
				}
			}
		}
	}
}
