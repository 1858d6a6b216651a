package clientconn

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"sluice/tests/testkit/wait"
)

// accepted returns both ends of a TCP connection.
func accepted(t *testing.T) (client net.Conn, server *Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	client, err = net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	raw, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = client.Close(), raw.Close() })
	return client, New(raw, NewTracker())
}

// awaitBytes waits until the kernel has received n bytes on c. A FIN counts as one.
func awaitBytes(t *testing.T, c *Conn, n int64) {
	wait.For(t, "the client's bytes to arrive", func() bool {
		received, _ := receivedBytes(c.Conn)
		return received == n
	})
}

func TestCatchUpSeesACancellationThatWaitsInTheSocket(t *testing.T) {
	t.Parallel()
	for name, hangUp := range map[string]func(net.Conn) error{
		"message": func(c net.Conn) error { _, err := io.WriteString(c, "x"); return err },
		"close":   net.Conn.Close,
	} {
		client, server := accepted(t)
		ctx, cancel := context.WithCancel(NewContext(t.Context(), server))
		if err := hangUp(client); err != nil {
			t.Fatal(err)
		}
		awaitBytes(t, server, 1)
		time.AfterFunc(http1WaitMax*3/2, func() { // a reader that is starved of CPU time
			_, _ = server.Read(make([]byte, 1))
			cancel()
		})
		if err := CatchUp(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: got %v, want the cancellation", name, err)
		}
	}
}

// A server closes a connection before it cancels the calls on it.
func TestCatchUpEndsACallOnAConnectionThatTheServerHasClosed(t *testing.T) {
	_, server := accepted(t)
	if err := server.Close(); err != nil {
		t.Fatal(err)
	}
	if err := CatchUp(NewContext(t.Context(), server)); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want a cancellation", err)
	}
}

// net/http stops reading at a pipelined request, and so does not notice that the client hangs up.
func TestRequestBeforeAPipelinedOneGoesOnUnlessItsClientHangsUp(t *testing.T) {
	t.Parallel()
	client, server := accepted(t)
	ctx, done := relayed(NewContext(t.Context(), server), t, true)
	defer done()
	if _, err := io.WriteString(client, "P"); err != nil {
		t.Fatal(err)
	}
	awaitBytes(t, server, 1)
	if err := CatchUp(ctx); err != nil {
		t.Errorf("while the client waits: %v", err)
	}
	if err := client.Close(); err != nil {
		t.Fatal(err)
	}
	awaitBytes(t, server, 2)
	if err := CatchUp(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("after the client has hung up: got %v, want a cancellation", err)
	}
}

func TestReaderThatAsksForMoreHasNoBacklog(t *testing.T) {
	client, server := accepted(t)
	const request = "a request"
	if _, err := io.WriteString(client, request); err != nil {
		t.Fatal(err)
	}
	if _, err := server.Peek(3); err != nil {
		t.Fatal(err)
	}
	changed := server.backlog.nextChange()
	go func() { _, _ = io.Copy(io.Discard, server) }()
	<-changed
	wait.For(t, "the reader", func() bool { return server.backlog.handled.Load() == int64(len(request)) })
	if n, _ := receivedBytes(server.Conn); n != int64(len(request)) {
		t.Errorf("the kernel counts %d bytes, want %d", n, len(request))
	}
	if err := CatchUp(NewContext(t.Context(), server)); err != nil {
		t.Error(err)
	}
}

// relayed returns the context of the in-process handler that serves a request of ctx, whose Conn must have a Tracker.
func relayed(ctx context.Context, t *testing.T, http1 bool) (handler context.Context, done func()) {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil)
	done = Relay(r, http1)
	md := metadata.Pairs(relayKey, r.Header.Get("Grpc-Metadata-"+relayKey))
	inProcess, _ := net.Pipe()
	return metadata.NewIncomingContext(NewContext(t.Context(), New(inProcess, FromContext(ctx).tracker)), md), done
}

func TestRelayedCallEndsWithItsClientsCall(t *testing.T) {
	for _, end := range []string{"cancelled", "returned"} {
		_, server := accepted(t)
		client, cancel := context.WithCancel(NewContext(t.Context(), server))
		handler, done := relayed(client, t, false)
		if err := CatchUp(handler); err != nil {
			t.Errorf("while the client waits: %v", err)
		}
		map[string]func(){"cancelled": cancel, "returned": done}[end]()
		if err := CatchUp(handler); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: got %v, want the cancellation", end, err)
		}
		cancel()
	}
}
