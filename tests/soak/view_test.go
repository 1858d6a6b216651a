//go:build integration || long

package soak

import (
	"context"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// The keys of tests/testkit/traffic lie in this range.
const trafficStart, trafficEnd = "a", "z"

// view makes each window look like a new store, which tests/testkit/traffic and its checkers need. It hides the other keys, and
// shifts the revisions so that the window starts at 1.
type view struct{ offset atomic.Int64 }

func (v *view) dialOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(v.unary), grpc.WithChainStreamInterceptor(v.stream)}
}

func (v *view) unary(
	ctx context.Context, method string, request, response any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
	options ...grpc.CallOption,
) error {
	defer v.translateResponse(response.(proto.Message))
	return invoke(ctx, method, v.translateRequest(request.(proto.Message)), response, conn, options...)
}

func (v *view) stream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer,
	options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := open(ctx, desc, conn, method, options...)
	return viewStream{stream, v}, err
}

type viewStream struct {
	grpc.ClientStream
	*view
}

func (s viewStream) SendMsg(m any) error {
	return s.ClientStream.SendMsg(s.translateRequest(m.(proto.Message)))
}

func (s viewStream) RecvMsg(m any) error {
	defer s.translateResponse(m.(proto.Message))
	return s.ClientStream.RecvMsg(m)
}

// translateRequest returns a copy, because the client may send the request again.
func (v *view) translateRequest(m proto.Message) proto.Message {
	m = proto.Clone(m)
	switch r := m.(type) {
	case *pb.RangeRequest:
		r.Key, r.RangeEnd = confine(r.Key, r.RangeEnd)
	case *pb.TxnRequest:
		if c := r.Compare[0]; c.GetModRevision() != 0 {
			c.TargetUnion = &pb.Compare_ModRevision{ModRevision: c.GetModRevision() + v.offset.Load()}
		}
	case *pb.WatchRequest:
		c := r.GetCreateRequest()
		c.Key, c.RangeEnd = confine(c.Key, c.RangeEnd)
		c.StartRevision = max(c.StartRevision, 2) + v.offset.Load() // revision 1 deletes the previous window's keys
	}
	return m
}

func confine(key, end []byte) (_, _ []byte) {
	if len(end) == 0 {
		return key, nil
	}
	return []byte(trafficStart), []byte(trafficEnd)
}

func (v *view) translateResponse(m proto.Message) {
	offset := v.offset.Load()
	if r, ok := m.(interface{ GetHeader() *pb.ResponseHeader }); ok && r.GetHeader() != nil {
		r.GetHeader().Revision -= offset
	}
	var kvs []*mvccpb.KeyValue
	switch r := m.(type) {
	case *pb.RangeResponse:
		kvs = r.Kvs
	case *pb.TxnResponse:
		for _, op := range r.Responses {
			kvs = append(kvs, op.GetResponseRange().GetKvs()...)
		}
	case *pb.WatchResponse:
		for _, event := range r.Events {
			kvs = append(kvs, event.Kv)
		}
	}
	for _, kv := range kvs {
		kv.ModRevision -= offset
		if kv.CreateRevision != 0 {
			kv.CreateRevision -= offset
		}
	}
}
