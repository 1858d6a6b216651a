package drain

import (
	"bytes"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"sluice/server/rpc/lockpb"
)

// wire passes frames to a tracked connection, in pieces of one size.
type wire struct {
	*http2.Framer
	t              *testing.T
	conn           *grpcConn
	frames, fields bytes.Buffer
	encoder        *hpack.Encoder
	pieceBytes     int
}

// open writes a request's headers with padding, a priority and a continuation.
func (w *wire) open(id uint32, path string) error {
	w.fields.Reset()
	must(w.t, w.encoder.WriteField(hpack.HeaderField{Name: ":method", Value: "POST"}))
	must(w.t, w.encoder.WriteField(hpack.HeaderField{Name: ":path", Value: path}))
	must(w.t, w.WriteHeaders(http2.HeadersFrameParam{
		StreamID: id, BlockFragment: w.fields.Next(2), PadLength: 3, Priority: http2.PriorityParam{Weight: 1},
	}))
	return w.WriteContinuation(id, true, w.fields.Bytes())
}

func (w *wire) respond(id uint32, last bool) error {
	return w.WriteHeaders(http2.HeadersFrameParam{StreamID: id, EndHeaders: true, EndStream: last})
}

func (w *wire) fromClient(err error, inFlight bool) {
	w.t.Helper()
	w.pass(&w.conn.in, w.conn.received, err, inFlight)
}

func (w *wire) fromServer(err error, inFlight bool) {
	w.t.Helper()
	w.pass(&w.conn.out, w.conn.sent, err, inFlight)
}

func (w *wire) pass(s *frameScanner, found func(http2.FrameHeader, []byte), err error, want bool) {
	w.t.Helper()
	must(w.t, err)
	for piece := range slices.Chunk(w.frames.Bytes(), w.pieceBytes) {
		s.scan(piece, found)
	}
	w.frames.Reset()
	got, _ := w.conn.state()
	if got != want {
		w.t.Fatalf("in pieces of %d bytes: a call is in flight: %t, want %t", w.pieceBytes, got, want)
	}
}

func TestACallIsInFlightUntilItsLastFrameIsWritten(t *testing.T) {
	for _, pieceBytes := range []int{1, 7, 1 << 20} {
		w := &wire{t: t, conn: new(GRPC).track(nil), pieceBytes: pieceBytes}
		w.Framer, w.encoder = http2.NewFramer(&w.frames, nil), hpack.NewEncoder(&w.fields)
		w.frames.WriteString(http2.ClientPreface)
		w.fromClient(w.open(1, pb.Watch_Watch_FullMethodName), false)
		w.fromClient(w.open(3, pb.Watch_Watch_FullMethodName), false) // from the header table
		w.fromServer(w.respond(1, false), false)

		w.fromClient(w.open(5, pb.KV_Range_FullMethodName), true)
		w.fromServer(w.respond(5, false), true)
		w.fromServer(w.WriteData(5, false, make([]byte, 100)), true)
		w.fromServer(w.respond(5, true), false)

		w.fromClient(w.open(7, lockpb.Lock_Lock_FullMethodName), false)
		w.fromServer(w.respond(7, false), true)
		w.fromClient(w.WriteRSTStream(7, http2.ErrCodeCancel), false)

		w.fromServer(w.WriteGoAway(streamIDMax, http2.ErrCodeNo, nil), false)
		w.fromClient(w.open(9, pb.KV_Put_FullMethodName), true)
		w.fromServer(w.WriteRSTStream(9, http2.ErrCodeRefusedStream), false)
		w.fromClient(w.open(11, pb.KV_Put_FullMethodName), true)
		w.fromServer(w.WriteGoAway(9, http2.ErrCodeNo, nil), false)
		w.fromClient(w.open(13, pb.KV_Put_FullMethodName), false)
	}
}
