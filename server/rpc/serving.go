package rpc

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"sluice/server/h2"
	"sluice/server/rpc/internal/failover"
	"sluice/server/serving"
)

// classOf returns the class of a call of m. c is nil unless the call is hot.
func (m *method) classOf(c *call) serving.Class {
	switch {
	case c == nil:
	case c.kind == callRange:
		return m.class.ReadOnly(c.rng.Serializable)
	case c.kind == callTxn:
		if only, serializable := readOnly(&c.txn); only {
			return m.class.ReadOnly(serializable)
		}
	}
	return m.class
}

// diverter returns what sends clients away before their calls start, or nil.
func (s *Server) diverter() h2.Diverter {
	if s.cfg.ServedElsewhere == nil {
		return nil
	}
	return &failover.Diverter{
		ServedElsewhere: s.state.LeftBehind, Impaired: s.state.Impaired,
		Refusal: func(name string, serializable bool) error {
			class := serving.ClassOf(name)
			if serializable {
				class = class.ReadOnly(true)
			}
			return s.state.Diversion(class)
		},
	}
}

// sendAway makes the client reconnect if its call has failed because this member cannot serve.
func (s *Server) sendAway(ctx context.Context, err error) {
	if err != nil && s.cfg.ServedElsewhere != nil && serving.SendsAway(err) {
		failover.Release(ctx, s.state.LeftBehind())
	}
}

// awaitRenewal delays the refusal of a keep-alive stream until its first request. If the stream ended earlier,
// clientv3's KeepAliveOnce would return io.EOF from its send, and would not fail over.
func awaitRenewal(ss grpc.ServerStream, m *method) {
	if m.name == pb.Lease_LeaseKeepAlive_FullMethodName {
		c := &call{kind: callKeepAlive}
		defer c.reset()
		_ = ss.RecvMsg(c) // the stream is refused either way
	}
}

// nameFence restores the descriptive text for the gateway, whose HTTP clients go by the status code alone.
func nameFence(
	ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
	opts ...grpc.CallOption,
) error {
	err := invoke(ctx, method, req, reply, conn, opts...)
	if errors.Is(err, serving.Fenced.Refusal(serving.Write)) {
		return serving.Fenced.Refusal(serving.Read)
	}
	return err
}
