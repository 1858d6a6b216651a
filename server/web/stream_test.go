package web

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"sluice/tests/testkit/bubble"
)

var streamedPaths = []string{pathWatch, pathKeepAlive, "/v3/maintenance/snapshot", "/v3/election/observe"}

// scriptedStream is a connection with one call, which waits, sends empty results and ends.
type scriptedStream struct {
	grpc.ClientConnInterface
	grpc.ClientStream
	delay   time.Duration
	results int
	end     error
}

func (s *scriptedStream) NewStream(
	context.Context, *grpc.StreamDesc, string, ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return s, nil
}

func (*scriptedStream) Header() (metadata.MD, error) { return nil, nil }
func (*scriptedStream) SendMsg(any) error            { return nil }
func (*scriptedStream) CloseSend() error             { return nil }

func (s *scriptedStream) RecvMsg(any) error {
	time.Sleep(s.delay)
	if s.results == 0 {
		return s.end
	}
	s.results--
	return nil
}

func postTo(t *testing.T, conn grpc.ClientConnInterface, path string) *httptest.ResponseRecorder {
	t.Helper()
	gateway, err := NewGateway(t.Context(), GatewayConfig{Conn: conn, Logger: zap.NewNop(), BodyBytesMax: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	gateway.ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, strings.NewReader("{}")))
	return w
}

func TestLateErrorBeforeTheFirstResultChoosesTheStatus(t *testing.T) {
	timedOut := status.Error(codes.Unavailable, "etcdserver: request timed out")
	for _, path := range streamedPaths {
		for results, want := range []int{http.StatusServiceUnavailable, http.StatusOK} {
			bubble.Test(t, func(t *testing.T) {
				w := postTo(t, &scriptedStream{delay: time.Hour, results: results, end: timedOut}, path)
				if w.Code != want || !strings.Contains(w.Body.String(), "request timed out") {
					t.Errorf("%s after %d results: status %d, want %d: %s", path, results, w.Code, want, w.Body)
				}
			})
		}
	}
}

func TestOnlyStreamsAskProxiesNotToBuffer(t *testing.T) {
	for _, path := range streamedPaths {
		w := postTo(t, &scriptedStream{results: 1, end: io.EOF}, path)
		if got := w.Result().Header.Get("X-Accel-Buffering"); w.Code != http.StatusOK || got != "no" {
			t.Errorf("%s: status %d, X-Accel-Buffering %q", path, w.Code, got)
		}
	}
	w := postTo(t, largeRanges{}, "/v3/kv/range")
	if got := w.Result().Header.Get("X-Accel-Buffering"); w.Code != http.StatusOK || got != "" {
		t.Errorf("a range: status %d, X-Accel-Buffering %q", w.Code, got)
	}
}

// slowSender has not finished sending when the first response arrives.
type slowSender struct{ scriptedStream }

func (s *slowSender) NewStream(
	context.Context, *grpc.StreamDesc, string, ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return s, nil
}

func (*slowSender) SendMsg(any) error {
	time.Sleep(time.Second)
	return nil
}

func TestStreamKeepsItsConnectionOnceTheBodyIsRead(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		conn := &slowSender{scriptedStream{results: 1, end: io.EOF}}
		gateway, err := NewGateway(t.Context(), GatewayConfig{Conn: conn, Logger: zap.NewNop(), BodyBytesMax: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		body := iotest.DataErrReader(strings.NewReader("{}")) // like net/http's, if the length is known
		gateway.ServeHTTP(w, httptest.NewRequest(http.MethodPost, pathKeepAlive, body))
		if got := w.Result().Header.Get("Connection"); w.Code != http.StatusOK || got != "" {
			t.Errorf("status %d, Connection %q", w.Code, got)
		}
	})
}
