package connlimit

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"go.uber.org/zap"
)

func TestLeakedIdleConnectionsDoNotBlockAProbe(t *testing.T) {
	limit := New("metrics", 4, zap.NewNop())
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Listener, server.Config.ConnState = limit.Wrap(server.Listener), limit.CloseIdle
	server.Start()
	defer server.Close()
	for n := range 50 {
		c, err := net.Dial("tcp", server.Listener.Addr().String())
		if err == nil {
			t.Cleanup(func() { _ = c.Close() })
			err = c.SetDeadline(time.Now().Add(time.Minute))
		}
		if err == nil {
			_, err = io.WriteString(c, "GET /livez HTTP/1.1\r\nHost: member\r\n\r\n")
		}
		if err == nil {
			_, err = bufio.NewReader(c).ReadString('\n')
		}
		if open := limit.open.Load(); err != nil || open > 4 {
			t.Fatalf("connection %d: %v, with %d open", n, err, open)
		}
	}
}
