package h2_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"sluice/server/h2"
	"sluice/tests/testkit/bubble"
)

// chatInPieces opens a stream whose handler sends want in pieces of 10 KB, of which the one at failAt fails. Another
// message follows. written counts the pieces.
func chatInPieces(t *testing.T, want *bytesValue, failAt int64, written *atomic.Int64) grpc.ClientStream {
	encoded, err := proto.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	handler := func(_ any, ss grpc.ServerStream) error {
		err := ss.(interface {
			SendPieces(int, []byte, func(func([]byte) error) error) error
		}).SendPieces(len(encoded), encoded[:1], func(write func([]byte) error) error {
			for piece := range slices.Chunk(encoded[1:], 10_000) {
				if written.Add(1) == failAt {
					return errors.New("the source has failed")
				}
				if err := write(piece); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		return ss.SendMsg(numbered(7))
	}
	s := h2.New(h2.Config{
		Codec: encoding.GetCodecV2("proto"), Buffers: mem.DefaultBufferPool(), MessageBytesMax: messages,
	})
	t.Cleanup(s.Stop)
	s.RegisterService(&grpc.ServiceDesc{ServiceName: "test.World", HandlerType: (*any)(nil), Streams: []grpc.StreamDesc{
		{StreamName: "Chat", ServerStreams: true, ClientStreams: true, Handler: handler},
	}}, nil)
	near, far := net.Pipe()
	go s.Serve(h2.Conn{Conn: far})
	c := (&served{address: "127.0.0.1:1"}).dial(t, grpc.WithStaticStreamWindowSize(64<<10),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return near, nil }))
	return open(within(t), t, c, "Chat", true)
}

func TestPiecesAreMadeAsTheClientReadsThem(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var written atomic.Int64
		want, got := &bytesValue{Value: bytes.Repeat([]byte("0123456"), 100_000)}, new(bytesValue)
		chat := chatInPieces(t, want, -1, &written)
		synctest.Wait()
		if written.Load() > 7 {
			t.Errorf("%d pieces were made for a window of 64 KiB", written.Load())
		}
		if err := chat.RecvMsg(got); err != nil || !proto.Equal(got, want) {
			t.Errorf("got %d bytes: %v", len(got.Value), err)
		}
		if err := chat.RecvMsg(got); err != nil || number(got) != 7 {
			t.Errorf("the next message is %.50v: %v", got, err)
		}
	})
}

// etcd's client resumes its watches after an error of code Internal.
func TestMessageWhosePieceFailsIsNotDelivered(t *testing.T) {
	for _, failAt := range []int64{1, 30} {
		bubble.Test(t, func(t *testing.T) {
			chat := chatInPieces(t, &bytesValue{Value: make([]byte, 700_000)}, failAt, new(atomic.Int64))
			if err := chat.RecvMsg(new(bytesValue)); status.Code(err) != codes.Internal {
				t.Errorf("got %v", err)
			}
		})
	}
}
