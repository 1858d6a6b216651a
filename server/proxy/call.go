package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto" // the codec that ours extends
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"sluice/server/conn/clientconn"
	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
)

// handler serves a call of one method.
type handler func(down grpc.ServerStream) error

// message is an encoded message: one that is only forwarded, or that goes to many with a few fields of their own.
type message struct{ data, own []byte }

// codec is gRPC's for protobuf, and leaves a message as it is.
type codec struct{}

func (codec) Name() string { return "proto" }

func (codec) Marshal(v any) (mem.BufferSlice, error) {
	if m, ok := v.(*message); ok {
		return mem.BufferSlice{mem.SliceBuffer(m.data), mem.SliceBuffer(m.own)}, nil
	}
	return encoding.GetCodecV2("proto").Marshal(v)
}

func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	if m, ok := v.(*message); ok {
		m.data = data.Materialize()
		return nil
	}
	return encoding.GetCodecV2("proto").Unmarshal(data, v)
}

// outgoing is the context of a call to the cluster on behalf of a client's call.
func outgoing(ctx context.Context) context.Context {
	return metadata.NewOutgoingContext(ctx, forwarded(ctx))
}

// forwarded returns the metadata of a call that the cluster gets. It leaves out what describes the client's connection
// (RFC 9113 section 8.2.2) or the encoding of its messages, which the proxy changes.
func forwarded(ctx context.Context) metadata.MD {
	in, _ := metadata.FromIncomingContext(ctx)
	out := metadata.MD{}
	for name, values := range in {
		switch name {
		case "user-agent", "content-type", "content-length", "content-encoding", "te",
			"connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade":
		default:
			if !strings.HasPrefix(name, ":") && !strings.HasPrefix(name, "grpc-") {
				out[name] = values
			}
		}
	}
	return out
}

// sharedMetadata returns the part of a call's metadata that a stream for many clients carries, also as a string.
// Only clients that agree in it may share a stream.
func sharedMetadata(in metadata.MD) (md metadata.MD, name string) {
	md = metadata.MD{}
	for _, key := range []string{
		rpctypes.TokenFieldNameGRPC, rpctypes.TokenFieldNameSwagger, rpctypes.MetadataRequireLeaderKey,
	} {
		for _, value := range in.Get(key) {
			md.Append(key, value)
			name += key + "=" + value + "\n"
		}
	}
	return md, name
}

// connFor returns the connection for a method. Streams and waits for a lock may never end, so they must not use up the
// streams of p.conn. Unlock and Resign go with them, so that their cancellation precedes the client's next request.
func (p *proxy) connFor(method string) grpc.ClientConnInterface {
	switch method {
	case lockpb.Lock_Lock_FullMethodName, lockpb.Lock_Unlock_FullMethodName,
		electionpb.Election_Campaign_FullMethodName, electionpb.Election_Resign_FullMethodName:
		return p.lasting
	}
	if kind, _, _ := describe(method); kind != "unary" {
		return p.lasting
	}
	return p.conn
}

// uncontendedMax is a member's default request timeout. The proxy cannot see whether a lock request waits for another
// client, so it treats one as in flight for this long.
const uncontendedMax = 7 * time.Second

// call serves every call.
func (p *proxy) call(_ any, down grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(down)
	begin := time.Now()
	done := p.meters.begin(method)
	if method == lockpb.Lock_Lock_FullMethodName || method == electionpb.Election_Campaign_FullMethodName {
		defer p.locks.BeginFor(uncontendedMax)()
	}
	var err error
	if h := p.handlers[method]; h != nil {
		err = revealed(h(down))
	} else {
		err = forward(p.connFor(method), method, down)
	}
	done(status.Code(err))
	if p.logCalls {
		from := ""
		if c, ok := peer.FromContext(down.Context()); ok {
			from = c.Addr.String()
		}
		p.log.Info("finished call", zap.String("method", method), zap.Stringer("code", status.Code(err)),
			zap.Duration("took", time.Since(begin)), zap.String("remote-addr", from), zap.Error(err))
	}
	return err
}

// forward carries the request of a call to the cluster, and the responses back. It is for methods with one request.
func forward(conn grpc.ClientConnInterface, method string, down grpc.ServerStream) error {
	return exchange[message, message](conn, method, down, nil, nil)
}

// exchange is forward for a request and responses that are changed on their way, by functions that may be nil.
func exchange[Q, R any](
	conn grpc.ClientConnInterface, method string, down grpc.ServerStream, in func(*Q), out func(*R),
) error {
	request := new(Q)
	if err := down.RecvMsg(request); err != nil {
		return err
	}
	if method == electionpb.Election_Resign_FullMethodName {
		// An abandoned call could release its client's next hold before the cancellation has followed it.
		if err := clientconn.CatchUp(down.Context()); err != nil {
			return status.FromContextError(err).Err()
		}
	}
	if in != nil {
		in(request)
	}
	ctx, cancel := context.WithCancel(outgoing(down.Context()))
	defer cancel()
	up, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method, grpc.ForceCodecV2(codec{}))
	if err != nil {
		return err
	}
	if err := up.SendMsg(request); err != nil && !errors.Is(err, io.EOF) { // io.EOF: RecvMsg knows why
		return err
	}
	for {
		response := new(R)
		if err := up.RecvMsg(response); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		if out != nil {
			out(response)
		}
		if err := down.SendMsg(response); err != nil {
			return err
		}
	}
}

// unary serves a method by a function.
func unary[Q, R any](answer func(context.Context, *Q) (*R, error)) handler {
	return func(down grpc.ServerStream) error {
		request := new(Q)
		if err := down.RecvMsg(request); err != nil {
			return err
		}
		response, err := answer(outgoing(down.Context()), request)
		if err != nil {
			return asStatus(err)
		}
		return down.SendMsg(response)
	}
}

// asStatus gives errors of the client library their codes back.
func asStatus(err error) error {
	var known rpctypes.EtcdError
	if errors.As(err, &known) {
		return status.Error(known.Code(), known.Error())
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	return status.FromContextError(err).Err()
}

// route gives gRPC requests of a connection that net/http serves to grpc.
func (p *proxy) route(pages http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 && strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
			p.within.ServeHTTP(w, r)
			return
		}
		pages.ServeHTTP(w, r)
	})
}

// ended is an error of a call that the cluster's side has ended.
func ended(code codes.Code, format string, args ...any) error {
	return status.Error(code, "grpc-proxy: "+fmt.Sprintf(format, args...))
}
