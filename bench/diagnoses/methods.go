package diagnoses

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
)

// requests has the text of a method's request. Any other method gets an empty one, which a member may reject as the
// client's mistake. The lease 1 exists.
var requests = map[protoreflect.Name]string{
	"Range": `key: "/trial/1"`, "RangeStream": `key: "/trial/" range_end: "/trial0"`, "Put": `key: "/drawn"`,
	"DeleteRange": `key: "/drawn"`, "Txn": `success {request_put {key: "/drawn"}}`,
	"Watch": `create_request {key: "/drawn"}`, "MemberList": `linearizable: true`,
	"LeaseGrant": `TTL: 600`, "LeaseKeepAlive": `ID: 1`, "LeaseTimeToLive": `ID: 1`,
	"Lock": `name: "/lock" lease: 1`, "Unlock": `key: "/lock/0"`,
	"Campaign": `name: "/election" lease: 1`, "Leader": `name: "/election"`, "Observe": `name: "/election"`,
	"Proclaim": `leader {name: "/election" key: "/election/0" rev: 1 lease: 1}`,
	"Resign":   `leader {name: "/election" key: "/election/0" rev: 1 lease: 1}`,
}

// services returns those of the client API.
func services() (all []protoreflect.ServiceDescriptor) {
	for _, m := range []proto.Message{&pb.PutRequest{}, &lockpb.LockRequest{}, &electionpb.LeaderRequest{}} {
		list := m.ProtoReflect().Descriptor().ParentFile().Services()
		for i := range list.Len() {
			all = append(all, list.Get(i))
		}
	}
	return all
}

// method is a method of the client API, with a request.
type method struct {
	protoreflect.MethodDescriptor
	request proto.Message
}

func drawMethod(rng *rand.Rand) method {
	list := pick(rng, services()...).Methods()
	d := list.Get(rng.IntN(list.Len()))
	m := method{d, dynamicpb.NewMessage(d.Input())}
	if err := prototext.Unmarshal([]byte(requests[d.Name()]), m.request); err != nil {
		panic(fmt.Sprintf("trial: the request of %s: %v", d.Name(), err))
	}
	return m
}

// timed reports whether a client expects a prompt response.
func (m method) timed() bool { return m.Parent().Name() != "Maintenance" && m.Name() != "Observe" }

// concurrent reports whether clients make many such calls at once. Raft takes one membership change at a time, so a
// queue of them would be a cause that the plan does not know.
func (m method) concurrent() bool {
	return m.timed() && (m.Parent().Name() != "Cluster" || m.Name() == "MemberList")
}

// call sends one request. It waits for the first response on a bidirectional stream, and otherwise for all.
func (m method) call(ctx context.Context, conn *grpc.ClientConn) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if m.Name() == "Observe" { // it never ends
		defer time.AfterFunc(300*time.Millisecond, cancel).Stop()
	}
	kind := &grpc.StreamDesc{ClientStreams: m.IsStreamingClient(), ServerStreams: m.IsStreamingServer()}
	stream, err := conn.NewStream(ctx, kind, fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name()))
	if err != nil {
		return err
	}
	sent := stream.SendMsg(m.request)
	err = cmp.Or(stream.RecvMsg(&emptypb.Empty{}), sent)
	for err == nil && kind.ServerStreams && !kind.ClientStreams {
		if err = stream.RecvMsg(&emptypb.Empty{}); errors.Is(err, io.EOF) {
			return nil
		}
	}
	return err
}
