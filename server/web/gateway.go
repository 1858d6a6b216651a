package web

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/gorilla/websocket"
	gwruntime "github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/etcdserverpb/gw"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"sluice/internal/calls"
	"sluice/server/conn/clientconn"
	"sluice/server/conn/unserved"
	"sluice/server/rpc/calltrace"
	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
	"sluice/server/web/internal/wholeline"
)

// GatewayConfig of the JSON gateway. Conn and Logger are needed.
type GatewayConfig struct {
	Conn   grpc.ClientConnInterface // to this member's own gRPC server
	Logger *zap.Logger
	// BodyBytesMax bounds each JSON message: a body that is one, one of a stream's body, one of a websocket.
	BodyBytesMax int64
	TxnOpsMax    int // --max-txn-ops, at which decoding stops; 0 leaves the check to the member
	// AuthEnabled reports whether gRPC takes a client certificate's common name for the user. The gateway cannot, so it
	// then refuses certificates that have one.
	AuthEnabled func() bool
	// StreamBytesMax bounds the JSON of the large watch responses that are held at once; 0 is no limit. A response that
	// does not fit is sent in several chunks, which not every client can read.
	StreamBytesMax int64
}

// gateway serves /v3/ by translating JSON to gRPC calls.
type gateway struct {
	cfg   GatewayConfig
	codec *requestCodec
	mux   *gwruntime.ServeMux

	lineMemory *wholeline.Budget
}

// NewGateway returns the handler of /v3/. ctx bounds its registration only.
func NewGateway(ctx context.Context, cfg GatewayConfig) (http.Handler, error) {
	codec := newRequestCodec(cfg.Logger)
	codec.opsMax = cfg.TxnOpsMax
	cfg.Conn = closingConn{cfg.Conn}
	g := &gateway{cfg: cfg, codec: codec, lineMemory: wholeline.NewBudget(cfg.StreamBytesMax, cfg.Logger)}
	g.mux = gwruntime.NewServeMux(
		gwruntime.WithMarshalerOption(gwruntime.MIMEWildcard, codec), gwruntime.WithErrorHandler(refuse),
		gwruntime.WithIncomingHeaderMatcher(forwardedHeader), gwruntime.WithForwardResponseOption(markStream),
	)
	for _, register := range []func() error{
		func() error { return gw.RegisterKVHandlerClient(ctx, g.mux, pb.NewKVClient(cfg.Conn)) },
		func() error { return gw.RegisterLeaseHandlerClient(ctx, g.mux, pb.NewLeaseClient(cfg.Conn)) },
		func() error { return gw.RegisterClusterHandlerClient(ctx, g.mux, pb.NewClusterClient(cfg.Conn)) },
		func() error {
			return gw.RegisterMaintenanceHandlerClient(ctx, g.mux, pb.NewMaintenanceClient(cfg.Conn))
		},
		func() error { return gw.RegisterAuthHandlerClient(ctx, g.mux, pb.NewAuthClient(cfg.Conn)) },
		func() error { return lockpb.RegisterLockHandlerClient(ctx, g.mux, lockpb.NewLockClient(cfg.Conn)) },
		func() error {
			return electionpb.RegisterElectionHandlerClient(ctx, g.mux, electionpb.NewElectionClient(cfg.Conn))
		},
		g.registerStreams, // after the others: what is registered last wins
	} {
		if err := register(); err != nil {
			return nil, fmt.Errorf("register gateway: %w", err)
		}
	}
	return g, nil
}

// forwardedHeader passes W3C trace context on to the call, in addition to the headers that etcd forwards. Those include
// Grpc-Metadata-*, which is safe because a gRPC client can send any metadata too.
func forwardedHeader(name string) (key string, forward bool) {
	if strings.EqualFold(name, calltrace.Traceparent) || strings.EqualFold(name, calltrace.Tracestate) {
		return name, true
	}
	return gwruntime.LegacyHeaderMatcher(name)
}

// marshaler writes etcd's names and leaves zero fields out; unknown fields and enum names are ignored.
func marshaler() *gwruntime.JSONPb {
	return &gwruntime.JSONPb{
		MarshalOptions:   protojson.MarshalOptions{UseProtoNames: true},
		UnmarshalOptions: protojson.UnmarshalOptions{DiscardUnknown: true},
	}
}

func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 && r.TLS.PeerCertificates[0].Subject.CommonName != "" &&
		g.cfg.AuthEnabled() {
		unserved.Explain(r.Context(), calls.CertificateOnGateway)
		http.Error(w, "CommonName of client sending a request against gateway will be ignored and not used as expected",
			http.StatusBadRequest)
		return
	}
	stream := slices.Contains(streamPaths(), r.URL.Path)
	if !stream { // as with gRPC, a watch may wait for its client indefinitely
		w = newStallWriter(w, r)
	}
	if websocket.IsWebSocketUpgrade(r) {
		g.serveWebsocket(w, r)
		return
	}
	if stream {
		g.mux.ServeHTTP(w, r)
		return
	}
	r.Body = &boundedBody{ReadCloser: http.MaxBytesReader(w, r.Body, g.cfg.BodyBytesMax)}
	g.call(w, r, r.ProtoMajor == 1)
}

// call serves r. It lets the handlers of Unlock and Resign see at once that their client has hung up. An abandoned call
// could otherwise release that client's next hold before the cancellation has followed it through the gateway.
func (g *gateway) call(w http.ResponseWriter, r *http.Request, http1 bool) {
	if r.URL.Path == "/v3/lock/unlock" || r.URL.Path == "/v3/election/resign" {
		done := clientconn.Relay(r, http1)
		defer done()
	}
	g.mux.ServeHTTP(w, r)
}

// boundedBody remembers that the limit was met: the generated handlers pass on the text of an error only.
type boundedBody struct {
	io.ReadCloser
	met bool
}

func (b *boundedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	var tooLarge *http.MaxBytesError
	b.met = b.met || errors.As(err, &tooLarge)
	return n, err
}

// refuse answers a failed call. A body above the limit is refused as grpc refuses such a message.
func refuse(ctx context.Context, mux *gwruntime.ServeMux, m gwruntime.Marshaler,
	w http.ResponseWriter, r *http.Request, err error,
) {
	if b, ok := r.Body.(*boundedBody); ok && b.met {
		err = errMessageTooLarge
	}
	explain(ctx, err)
	if st := status.Convert(err); len(st.Proto().GetDetails()) > 0 { // the reference's bodies have none
		err = status.Error(st.Code(), st.Message())
	}
	gwruntime.DefaultHTTPErrorHandler(ctx, mux, m, w, r, err)
}

// explain gives the reason for an error, in case the gateway has rejected the request itself.
func explain(ctx context.Context, err error) {
	switch {
	case errors.Is(err, errMessageTooLarge):
		unserved.Explain(ctx, calls.TooLarge)
	case status.Code(err) == codes.InvalidArgument, errors.Is(err, io.EOF):
		unserved.Explain(ctx, calls.Malformed)
	}
}
