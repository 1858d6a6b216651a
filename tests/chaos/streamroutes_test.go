//go:build integration || long

package chaos

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"sluice/bench/process"
	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
	"sluice/tests/testkit"
)

// receiver reads the next response of a call.
type receiver func(response proto.Message) error

// streamRoute is one way to make a call with one request and any number of responses. The call ends with ctx.
type streamRoute struct {
	name string
	grpc bool
	open func(ctx context.Context, method, token string, request proto.Message) (receiver, error)
}

// grpcStreams calls a member or a proxy. Its fixed window makes a client that does not read hold up the server.
func grpcStreams(t *testing.T, name string, d *process.Daemon) streamRoute {
	conn, err := grpc.NewClient(strings.TrimPrefix(d.Client, "http://"),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(16<<20),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1, MaxDelay: time.Second},
			MinConnectTimeout: 10 * time.Second,
		}))
	testkit.Check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return streamRoute{name, true, func(ctx context.Context, method, token string, r proto.Message) (receiver, error) {
		if token != "" {
			ctx = metadata.AppendToOutgoingContext(ctx, "token", token)
		}
		stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
		if err != nil {
			return nil, err
		}
		return func(response proto.Message) error { return stream.RecvMsg(response) }, stream.SendMsg(r)
	}}
}

var streamPaths = map[string]string{
	pb.Auth_Authenticate_FullMethodName:         "/v3/auth/authenticate",
	pb.Watch_Watch_FullMethodName:               "/v3/watch",
	electionpb.Election_Observe_FullMethodName:  "/v3/election/observe",
	electionpb.Election_Campaign_FullMethodName: "/v3/election/campaign",
	lockpb.Lock_Lock_FullMethodName:             "/v3/lock/lock",
}

func authorization(token string) http.Header {
	if token == "" {
		return http.Header{}
	}
	return http.Header{"Authorization": {token}}
}

// jsonReceiver decodes the gateway's responses, which next reads.
func jsonReceiver(next func(into any) error) receiver {
	return func(response proto.Message) error {
		var body json.RawMessage
		var parts struct{ Result, Error, Code json.RawMessage }
		err := next(&body)
		if err != nil {
			return err
		}
		if json.Unmarshal(body, &parts) != nil || parts.Error != nil || parts.Code != nil {
			return errors.New(string(body))
		}
		if parts.Result != nil {
			body = parts.Result
		}
		return protojson.Unmarshal(body, response)
	}
}

func jsonStreams(t *testing.T, d *process.Daemon) streamRoute {
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	return streamRoute{"JSON", false, func(ctx context.Context, method, token string, r proto.Message) (receiver, error) {
		body := bytes.NewBufferString(protojson.Format(r))
		post, err := http.NewRequestWithContext(ctx, http.MethodPost, d.Client+streamPaths[method], body)
		if err != nil {
			return nil, err
		}
		post.Header = authorization(token)
		response, err := transport.RoundTrip(post)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = response.Body.Close() })
		return jsonReceiver(json.NewDecoder(response.Body).Decode), nil
	}}
}

func websocketStreams(d *process.Daemon) streamRoute {
	base := "ws" + strings.TrimPrefix(d.Client, "http")
	open := func(ctx context.Context, method, token string, r proto.Message) (receiver, error) {
		conn, _, err := websocket.DefaultDialer.DialContext(ctx, base+streamPaths[method], authorization(token))
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		body, err := protojson.Marshal(r)
		if err != nil {
			return nil, err
		}
		return jsonReceiver(conn.ReadJSON), conn.WriteMessage(websocket.TextMessage, body)
	}
	return streamRoute{"websocket", false, open}
}
