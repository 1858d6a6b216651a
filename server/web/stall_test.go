package web

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorilla/websocket"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"sluice/server/conn/clientconn"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

const largeRangeBytes = 4 * responsePieceBytes

// largeRanges responds to every unary call with one large value.
type largeRanges struct{ grpc.ClientConnInterface }

func (largeRanges) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	reply.(*pb.RangeResponse).Kvs = []*mvccpb.KeyValue{{Value: make([]byte, largeRangeBytes)}}
	return nil
}

func rangeByPost(conn net.Conn) (io.Reader, error) {
	const request = "POST /v3/kv/range HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\n{}"
	if _, err := io.WriteString(conn, request); err != nil {
		return nil, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

func rangeByWebsocket(conn net.Conn) (io.Reader, error) {
	dialer := websocket.Dialer{NetDial: func(string, string) (net.Conn, error) { return conn, nil }}
	ws, _, err := dialer.Dial("ws://h/v3/kv/range", nil)
	if err != nil {
		return nil, err
	}
	if err := ws.WriteMessage(websocket.TextMessage, []byte("{}")); err != nil {
		return nil, err
	}
	_, body, err := ws.NextReader()
	return body, err
}

// pipeListener accepts the connections that are sent to it.
type pipeListener struct {
	net.Listener
	conns chan net.Conn
}

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l.conns; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error {
	close(l.conns)
	return nil
}

func TestUnreadJSONResponseIsAbandoned(t *testing.T) {
	for name, request := range map[string]func(net.Conn) (io.Reader, error){
		"POST": rangeByPost, "POST to a member": rangeByPost, "websocket": rangeByWebsocket,
	} {
		for pause, complete := range map[time.Duration]bool{29 * time.Second: true, 31 * time.Second: false} {
			t.Run(fmt.Sprint(name, " ", pause), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					conn := dialGateway(t, name == "POST to a member")
					body, err := request(conn)
					if err != nil {
						t.Fatal(err)
					}
					var text strings.Builder
					for err == nil {
						wait.Advance(pause)
						_, err = io.CopyN(&text, body, responsePieceBytes+8<<10)
					}
					if strings.HasSuffix(text.String(), "}") != complete {
						t.Errorf("read %d bytes until %v; want a complete response: %t", text.Len(), err, complete)
					}
				})
			})
		}
	}
}

// waitingRanges holds every call until its context ends, like a campaign.
type waitingRanges struct {
	grpc.ClientConnInterface
	calls atomic.Int64
}

func (w *waitingRanges) Invoke(ctx context.Context, _ string, _, _ any, _ ...grpc.CallOption) error {
	w.calls.Add(1)
	<-ctx.Done()
	return ctx.Err()
}

func TestLargeRequestsThatWaitHoldUpNoOthers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var member waitingRanges
		g, err := NewGateway(t.Context(), GatewayConfig{Conn: &member, Logger: zap.NewNop(), BodyBytesMax: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		body, calls := `{"key": "`+strings.Repeat("a", 300<<10)+`"}`, runtime.GOMAXPROCS(0)+1
		for range calls {
			request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v3/kv/range", strings.NewReader(body))
			go g.ServeHTTP(httptest.NewRecorder(), request)
		}
		synctest.Wait()
		if member.calls.Load() != int64(calls) {
			t.Errorf("%d of %d calls have reached the member", member.calls.Load(), calls)
		}
	})
}

// dialGateway returns an unbuffered connection to a gateway in front of largeRanges.
// dialGateway connects to a gateway. With tracked, its server is set up like a member's.
func dialGateway(t *testing.T, tracked bool) net.Conn {
	g, err := NewGateway(t.Context(), GatewayConfig{Conn: largeRanges{}, Logger: zap.NewNop(), BodyBytesMax: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	l, server := pipeListener{conns: make(chan net.Conn)}, &http.Server{Handler: g, ConnContext: clientconn.NewContext}
	go func() { _ = server.Serve(l) }()
	client, accepted := net.Pipe()
	if tracked {
		accepted = clientconn.New(accepted, clientconn.NewTracker())
	}
	l.conns <- accepted
	t.Cleanup(func() { _, _ = client.Close(), server.Close() })
	return client
}
