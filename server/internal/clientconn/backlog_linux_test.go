package clientconn

import (
	"context"
	"errors"
	"io"
	"net"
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
	return client, New(raw, nil)
}

func TestCatchUpSeesACancellationThatWaitsInTheSocket(t *testing.T) {
	for name, hangUp := range map[string]func(net.Conn) error{
		"message": func(c net.Conn) error { _, err := io.WriteString(c, "x"); return err },
		"close":   net.Conn.Close,
	} {
		client, server := accepted(t)
		ctx, cancel := context.WithCancel(NewContext(t.Context(), server))
		if err := hangUp(client); err != nil {
			t.Fatal(err)
		}
		wait.For(t, "the cancellation to arrive", func() bool { return receivedBytes(server.Conn) == 1 })
		time.AfterFunc(10*time.Millisecond, func() { // a reader that is slower than the handler
			_, _ = server.Read(make([]byte, 1))
			cancel()
		})
		if err := CatchUp(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: got %v, want the cancellation", name, err)
		}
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
	if n := receivedBytes(server.Conn); n != int64(len(request)) {
		t.Errorf("the kernel counts %d bytes, want %d", n, len(request))
	}
	if err := CatchUp(NewContext(t.Context(), server)); err != nil {
		t.Error(err)
	}
}

func TestRelayedCallEndsWithItsClientsCall(t *testing.T) {
	for _, end := range []string{"cancelled", "returned"} {
		tracker := NewTracker()
		near, far := net.Pipe()
		client, cancel := context.WithCancel(NewContext(t.Context(), New(near, tracker)))
		outgoing, done := Relay(client)
		md, _ := metadata.FromOutgoingContext(outgoing)
		handler := metadata.NewIncomingContext(NewContext(t.Context(), New(far, tracker)), md)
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
