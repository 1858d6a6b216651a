package rpc

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/url"
	"os"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/server/conn/clientconn"
	"sluice/server/conn/transport"
	"sluice/server/rpc/response"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/need"
	"sluice/tracing"
)

func TestTransactionHoldsAtMost128Operations(t *testing.T) {
	kv, request := newServer(t).kv(t), &pb.TxnRequest{}
	for i := range 128 {
		request.Success = append(request.Success, opPut(fmt.Sprint(i)))
	}
	if _, err := kv.Txn(within(t), request); err != nil {
		t.Errorf("128 operations: %v", err)
	}
	request.Success = append(request.Success, opPut("more"))
	_, err := kv.Txn(within(t), request)
	wantError(t, "129 operations", err, rpctypes.ErrGRPCTooManyOps)
}

func TestResponseOfUpTo2GiBIsSent(t *testing.T) {
	if math.MaxInt == response.BytesMax {
		need.SkipMissing(t, errors.New("no int can exceed the limit"))
	}
	c, block := codec{sent: tracing.Nop}, make([]byte, 1<<20)
	for short, want := range map[int]codes.Code{1: codes.OK, 0: codes.ResourceExhausted} {
		b := response.NewBuilder(new(response.Pool), 0)
		b.AppendShared(block[short:])
		for range 2047 {
			b.AppendShared(block)
		}
		if _, err := c.Marshal(b.Finish()); status.Code(err) != want {
			t.Errorf("2 GiB less %d bytes: %v", short, err)
		}
	}
}

func TestClientVersionLabelsAreLimited(t *testing.T) {
	v := &newServer(t).clients
	for i := range 201 {
		v.count(unaryRequest, fmt.Sprint(i))
		if own := v.find(unaryRequest, fmt.Sprint(i)) != nil; own != (i < 200) {
			t.Errorf("version number %d has its own label: %t", i+1, own)
		}
	}
}

// pipeListener replaces a socket with one in-memory connection, which lets a test use fake time.
type pipeListener struct {
	net.Listener
	conns chan net.Conn
	once  sync.Once
}

func (l *pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l.conns; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.conns) })
	return l.Listener.Close()
}

// dialPipe connects to a transport with the default timeouts, which responds to HTTP requests with 404.
func dialPipe(t *testing.T, scheme string, serverTLS *tls.Config) net.Conn {
	client, server := net.Pipe()
	l := &pipeListener{conns: make(chan net.Conn, 1)}
	l.conns <- server
	endpoints, err := transport.Listen(t.Context(), transport.ListenConfig{
		Client: []url.URL{{Scheme: scheme, Host: "127.0.0.1:0"}}, TLS: serverTLS,
		Wrap: func(socket net.Listener) net.Listener { l.Listener = socket; return l },
	})
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{}.withDefaults()
	s := transport.New(transport.Config{
		Register: func(grpc.ServiceRegistrar) {}, Native: true, HandshakeTimeout: cfg.HandshakeTimeout,
		Buffers: cfg.Buffers, Tracker: clientconn.NewTracker(), Logger: cfg.Logger,
	})
	go func() { _ = s.Serve(t.Context(), endpoints, http.NotFoundHandler()) }()
	t.Cleanup(func() { _ = client.Close(); s.Shutdown(t.Context()) })
	return client
}

func wantClosedAfter(t *testing.T, c net.Conn, timeout time.Duration) {
	t.Helper()
	for _, wait := range []time.Duration{timeout - time.Second, 2 * time.Second} {
		_ = c.SetReadDeadline(time.Now().Add(wait)) // Read reports a closed connection
		_, err := c.Read(make([]byte, 1))
		if open := errors.Is(err, os.ErrDeadlineExceeded); open != (wait > 2*time.Second) {
			t.Fatalf("want the connection closed after %v: waiting %v more gave %v", timeout, wait, err)
		}
	}
}

func TestSilentConnectionIsClosedAfter30Seconds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) { wantClosedAfter(t, dialPipe(t, "http", nil), 30*time.Second) })
}

func TestIdleHTTPConnectionIsClosedAfterFiveMinutes(t *testing.T) {
	serverTLS := &tls.Config{Certificates: []tls.Certificate{newAuthority(t).issue("server", "localhost")}}
	for _, scheme := range []string{"http", "https"} {
		bubble.Test(t, func(t *testing.T) {
			c := dialPipe(t, scheme, serverTLS)
			if scheme == "https" { // in fake time the certificate is not valid yet
				c = tls.Client(c, &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12})
			}
			if _, err := io.WriteString(c, "HEAD / HTTP/1.1\r\nHost: h\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			if _, err := http.ReadResponse(bufio.NewReader(c), &http.Request{Method: http.MethodHead}); err != nil {
				t.Fatal(err)
			}
			wantClosedAfter(t, c, 5*time.Minute)
		})
	}
}
