package web

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gorilla/websocket"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"sluice/server/conn/clientconn"
	"sluice/tests/testkit/wait"
)

// heldCalls stands for the member. It holds each call, and hands over a context that no cancellation reaches.
type heldCalls struct {
	grpc.ClientConnInterface
	inProcess *clientconn.Conn
	handlers  chan context.Context
	end       <-chan struct{}
}

func (h heldCalls) Invoke(ctx context.Context, _ string, _, _ any, _ ...grpc.CallOption) error {
	md, _ := metadata.FromOutgoingContext(ctx)
	h.handlers <- metadata.NewIncomingContext(clientconn.NewContext(context.WithoutCancel(ctx), h.inProcess), md)
	<-h.end
	return nil
}

func serveHeldCalls(t *testing.T) (_ *httptest.Server, handlers <-chan context.Context) {
	tracker := clientconn.NewTracker()
	inProcess, _ := net.Pipe()
	member := heldCalls{
		inProcess: clientconn.New(inProcess, tracker), handlers: make(chan context.Context, 1), end: t.Context().Done(),
	}
	gateway, err := NewGateway(t.Context(), GatewayConfig{Conn: member, Logger: zap.NewNop(), BodyBytesMax: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	front := httptest.NewUnstartedServer(betaPath(gateway))
	front.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return clientconn.NewContext(ctx, member.inProcess) // only its tracker matters
	}
	front.Start()
	t.Cleanup(front.Close)
	return front, member.handlers
}

func TestReleaseSeesThatItsJSONClientHasHungUp(t *testing.T) {
	transports := map[string]func(*testing.T, *httptest.Server, string) (hangUp func()){
		"HTTP": func(t *testing.T, s *httptest.Server, path string) func() {
			ctx, cancel := context.WithCancel(t.Context())
			request, _ := http.NewRequestWithContext(ctx, http.MethodPost, s.URL+path, strings.NewReader("{}"))
			go func() {
				if response, err := s.Client().Do(request); err == nil {
					_ = response.Body.Close()
				}
			}()
			return cancel
		},
		"websocket": func(t *testing.T, s *httptest.Server, path string) func() {
			conn := dialWebsocket(t, s, path, nil)
			if err := conn.WriteMessage(websocket.TextMessage, []byte("{}")); err != nil {
				t.Fatal(err)
			}
			return func() { _ = conn.WriteMessage(websocket.CloseMessage, nil) }
		},
	}
	for name, send := range transports {
		for _, path := range []string{"/v3/lock/unlock", "/v3/election/resign", "/v3beta/lock/unlock"} {
			t.Run(name+path, func(t *testing.T) {
				front, handlers := serveHeldCalls(t)
				hangUp := send(t, front, path)
				handler := <-handlers
				if err := clientconn.CatchUp(handler); err != nil {
					t.Errorf("while the client waits: %v", err)
				}
				hangUp()
				wait.For(t, "the cancellation", func() bool { return errors.Is(clientconn.CatchUp(handler), context.Canceled) })
			})
		}
	}
}
