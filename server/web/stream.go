package web

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	gwruntime "github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"sluice/internal/calls"
	"sluice/server/conn/unserved"
	"sluice/server/web/internal/wholeline"
)

const (
	pathWatch     = "/v3/watch"
	pathKeepAlive = "/v3/lease/keepalive"
)

func streamPaths() []string { return []string{pathWatch, pathKeepAlive} }

// streamEnd says what ends a stream of answers.
type streamEnd uint8

const (
	endsWithClient   streamEnd = iota // only the end of the call
	endsWithRequests                  // the end of the requests, once each has its answer
)

// registerStreams serves the two calls that stream both ways. The generated handlers wait for the server's
// first answer whatever the body holds, so that a body that is empty or no JSON gets no answer at all.
func (g *gateway) registerStreams() error {
	watch := streamCall(g, "/etcdserverpb.Watch/Watch", pathWatch, endsWithClient, g.openWatch)
	keepAlive := streamCall(g, "/etcdserverpb.Lease/LeaseKeepAlive", pathKeepAlive, endsWithRequests,
		pb.NewLeaseClient(g.cfg.Conn).LeaseKeepAlive)
	return errors.Join(
		g.mux.HandlePath(http.MethodPost, pathWatch, watch),
		g.mux.HandlePath(http.MethodPost, pathKeepAlive, keepAlive),
	)
}

// streamCall makes the handler of one bidirectional call: the body is any number of JSON requests, the
// answer one line of JSON for each message. What stands before the place where a body is broken was asked for:
// where it has an end, its answers come first, then the error.
func streamCall[Req, Resp any](g *gateway, method, path string, end streamEnd,
	open func(context.Context, ...grpc.CallOption) (grpc.BidiStreamingClient[Req, Resp], error),
) gwruntime.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request, _ map[string]string) {
		sent := make(chan struct{})
		requests := newMessages(r.Body, g.cfg.BodyBytesMax, g.codec)
		out := &lines{
			w: w, rc: http.NewResponseController(w), http1: r.ProtoMajor == 1, bodyRead: sent, broken: make(chan error, 1),
			bodyEnded: &requests.ended,
		}
		// Requests may come while answers go; over HTTP/2 that needs no asking.
		if err := out.rc.EnableFullDuplex(); err != nil && !errors.Is(err, http.ErrNotSupported) {
			out.fail(err)
			return
		}
		ctx, cancel := context.WithCancelCause(r.Context())
		defer cancel(nil)
		ctx, err := gwruntime.AnnotateContext(ctx, g.mux, r, method, gwruntime.WithHTTPPathPattern(path))
		if err != nil {
			out.fail(err)
			return
		}
		first := new(Req)
		err = requests.next(first)
		explain(ctx, err)
		if errors.Is(err, io.EOF) {
			out.fail(status.Error(codes.InvalidArgument, "request body is empty"))
			return
		} else if err != nil {
			out.fail(err)
			return
		}
		stream, err := open(ctx)
		if err != nil {
			out.fail(err)
			return
		}
		go func() {
			defer close(sent)
			err := sendAll(stream, requests, first)
			if err != nil && !requests.cutOff {
				unserved.CountMessage(ctx, cmp.Or(calls.ReasonOf(status.Convert(err).Message()), calls.Malformed))
			}
			if err != nil && end == endsWithClient {
				cancel(err)
				return
			}
			if err != nil {
				out.broken <- err
			}
			_ = stream.CloseSend() // never fails
		}()
		out.watch, _ = grpc.ClientStream(stream).(*fragmentedWatch)
		out.line = g.lineMemory.NewWriter(out.writeChunk)
		out.forward(ctx, func() (proto.Message, metadata.MD, error) { return receive(stream) })
		cancel(nil)
		out.awaitSender(r.Body)
	}
}

// errMessageTooLarge ends a body with a message that would be refused anyway.
var errMessageTooLarge = status.Error(codes.ResourceExhausted, "grpc: received message larger than max")

// messages reads the JSON messages of a body, of which none may be longer than bytesMax and what the decoder had
// read ahead.
type messages struct {
	body           io.Reader
	codec          *requestCodec
	decoder        *json.Decoder // of this
	left, bytesMax int64         // that may be read until the next message
	ended          atomic.Bool   // the body has returned io.EOF
	cutOff         bool          // it has returned another error, as when the client has gone
}

func newMessages(body io.Reader, bytesMax int64, codec *requestCodec) *messages {
	m := &messages{body: body, bytesMax: bytesMax, codec: codec}
	m.decoder = json.NewDecoder(m)
	return m
}

// Read is the decoder's.
func (m *messages) Read(p []byte) (int, error) {
	if m.left <= 0 {
		return 0, errMessageTooLarge
	}
	n, err := m.body.Read(p[:min(int64(len(p)), m.left)])
	m.left -= int64(n)
	m.ended.Store(errors.Is(err, io.EOF))
	m.cutOff = err != nil && !errors.Is(err, io.EOF)
	return n, err
}

// next reads one message; io.EOF at the end of the body.
func (m *messages) next(into any) error {
	m.left = m.bytesMax
	var text json.RawMessage
	err := m.decoder.Decode(&text)
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, errMessageTooLarge):
		return err
	case err == nil:
		err = m.codec.Unmarshal(text, into)
	}
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "decode request: %v", err)
	}
	return nil
}

// sendAll sends first and all that follows in the body. A broken body is an error; an error of the call is
// told by its receiving side.
func sendAll[Req, Resp any](stream grpc.BidiStreamingClient[Req, Resp], body *messages, first *Req) error {
	for m := first; ; {
		if err := stream.Send(m); err != nil {
			return nil
		}
		m = new(Req)
		if err := body.next(m); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// receive returns the next response of stream and the stream's header. io.EOF is the orderly end.
func receive[Req, Resp any](stream grpc.BidiStreamingClient[Req, Resp]) (proto.Message, metadata.MD, error) {
	m, err := stream.Recv()
	header, _ := stream.Header() // a failure is also that of Recv
	return any(m).(proto.Message), header, err
}

// lines writes the answer of a stream: {"result":...} and at the end perhaps {"error":...}.
type lines struct {
	w         http.ResponseWriter
	rc        *http.ResponseController
	http1     bool
	bodyRead  <-chan struct{} // closed when nobody reads the body any more
	broken    chan error      // has how the body was broken, before the requests end
	bodyEnded *atomic.Bool    // the whole body was read
	started   bool
	bodyOpen  bool // when the answer started

	watch    *fragmentedWatch  // nil for another call
	lineOpen bool              // the last line lacks further fragments
	line     *wholeline.Writer // nil until the call is open
}

// awaitSender returns when nobody reads the body any more. The sender may be waiting for the rest of a body
// that never comes; a deadline wakes it. Over HTTP/1.1 that spoils the connection, see start; where the body
// had ended it must not be set, for it would hit the connection's next request.
func (l *lines) awaitSender(body io.Closer) {
	if l.bodyOpen {
		if err := l.rc.SetReadDeadline(time.Unix(1, 0)); err != nil {
			body.Close()
		}
	}
	<-l.bodyRead
}

// forward writes responses until their end. The header waits for the first one, so that an error can choose the status.
// It reads none ahead, because a response may have to wait for memory.
func (l *lines) forward(ctx context.Context, next func() (proto.Message, metadata.MD, error)) {
	defer l.line.Discard()
	for {
		message, header, err := next()
		if cause := context.Cause(ctx); cause != nil {
			err = cause // a broken body, not the cancellation that it led to
		}
		switch {
		case errors.Is(err, io.EOF):
			select {
			case err := <-l.broken:
				l.fail(err)
			default:
				l.start(http.StatusOK, header)
			}
			return
		case err != nil:
			l.fail(err)
			return
		}
		l.start(http.StatusOK, header)
		if err := l.result(ctx, message); err != nil {
			l.fail(cmp.Or(context.Cause(ctx), err))
			return
		}
	}
}

func (l *lines) start(code int, header map[string][]string) {
	if l.started {
		return
	}
	l.started = true
	l.bodyOpen = !l.bodyEnded.Load()
	// In full-duplex mode, net/http cannot reuse a connection whose body the handler has not read to its end.
	if l.http1 && l.bodyOpen {
		l.w.Header().Set("Connection", "close")
	}
	for _, v := range header["content-type"] {
		l.w.Header().Add("Grpc-Metadata-Content-Type", v)
	}
	l.w.Header().Set("Content-Type", "application/json")
	disableProxyBuffering(l.w)
	l.w.WriteHeader(code)
}

// disableProxyBuffering asks nginx to pass each line on at once. By default it waits until a buffer is full.
func disableProxyBuffering(w http.ResponseWriter) { w.Header().Set("X-Accel-Buffering", "no") }

// markStream prepares the header of a stream that a generated handler serves. The gateway calls it without a message
// only at the start of a stream.
func markStream(_ context.Context, w http.ResponseWriter, m proto.Message) error {
	if m == nil {
		disableProxyBuffering(w)
	}
	return nil
}

const resultBegin, resultEnd = `{"result":`, "}\n"

func compactJSON(m proto.Message) ([]byte, error) {
	var compact bytes.Buffer
	text, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(m)
	if err == nil {
		err = json.Compact(&compact, text)
	}
	return compact.Bytes(), err
}

// result writes a response, or adds it to the line that further fragments complete.
func (l *lines) result(ctx context.Context, m proto.Message) error {
	r, isWatch := m.(*pb.WatchResponse)
	first := !l.lineOpen
	last := !isWatch || !l.watch.joins(r)
	l.lineOpen = !last
	return l.line.Add(ctx, proto.Size(m), last, func() ([]byte, error) {
		if !first || !last {
			return joinedPart(r, first, last)
		}
		text, err := compactJSON(m)
		return slices.Concat([]byte(resultBegin), text, []byte(resultEnd)), err
	})
}

// writeChunk sends text at once. Over HTTP/1.1, it is one chunk.
func (l *lines) writeChunk(text []byte) error {
	if _, err := l.w.Write(text); err != nil {
		return err
	}
	return l.rc.Flush()
}

// fail ends the stream with err: with its status if nothing was sent, else as the last line.
func (l *lines) fail(err error) {
	s, ok := status.FromError(err)
	if !ok {
		s = status.FromContextError(err)
	}
	text, err := json.Marshal(map[string]any{"error": struct {
		Code    codes.Code `json:"code"`
		Message string     `json:"message"`
	}{s.Code(), s.Message()}})
	if err != nil {
		panic(err) // a number and a string always encode
	}
	l.start(gwruntime.HTTPStatusFromCode(s.Code()), nil)
	if l.line != nil && l.line.Torn() { // it stays invalid, so that nobody takes it for a whole response
		text = slices.Insert(text, 0, '\n')
	}
	_ = l.writeChunk(append(text, '\n')) // a client that has left needs no answer
}
