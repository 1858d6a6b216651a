package h2_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"

	"sluice/server/h2"
	"sluice/tests/testkit/bubble"
)

// countedConn counts writes.
type countedConn struct {
	net.Conn
	writes atomic.Int64
}

func (c *countedConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

// A handler knows how many messages wait, and its answers to them share a write.
func TestAnswersToBurstShareWrite(t *testing.T) {
	const burst = 100
	bubble.Test(t, func(t *testing.T) {
		come := make(chan struct{})
		handler := func(_ any, ss grpc.ServerStream) (err error) {
			<-come
			held := ss.(interface {
				Queued() int
				SendHeld(any) error
				Flush()
			})
			for held.Queued() > 0 && err == nil {
				m := new(bytesValue)
				if err = ss.RecvMsg(m); err == nil {
					err = held.SendHeld(m)
				}
			}
			held.Flush()
			<-ss.Context().Done()
			return err
		}
		s := h2.New(h2.Config{Codec: encoding.GetCodecV2("proto"), Buffers: mem.DefaultBufferPool(), MessageBytesMax: messages})
		defer s.Stop()
		s.RegisterService(&grpc.ServiceDesc{ServiceName: "test.World", HandlerType: (*any)(nil), Streams: []grpc.StreamDesc{
			{StreamName: "Chat", ServerStreams: true, ClientStreams: true, Handler: handler},
		}}, nil)
		near, far := net.Pipe()
		counted := &countedConn{Conn: far}
		go s.Serve(h2.Conn{Conn: counted})
		c := (&served{address: "127.0.0.1:1"}).dial(t,
			grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return near, nil }))
		chat := open(within(t), t, c, "Chat", true)
		for n := range burst {
			if err := chat.SendMsg(numbered(n)); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		counted.writes.Store(0)
		close(come)
		for n := range burst {
			if m := new(bytesValue); chat.RecvMsg(m) != nil || number(m) != n {
				t.Fatalf("answer %d is %v", n, m)
			}
		}
		if n := counted.writes.Load(); n > 3 { // the client pings when data comes
			t.Errorf("%d writes for %d answers", n, burst)
		}
	})
}
