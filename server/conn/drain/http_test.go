package drain

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"sluice/tests/testkit/wait"
)

func TestDisconnectClosesAConnectionWithoutARequest(t *testing.T) {
	var conns HTTP
	accepted := make(chan struct{}, 1)
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			accepted <- struct{}{}
		}
	}
	conns.Track(server.Config)
	server.Start()
	defer server.Close()
	c, err := new(net.Dialer).DialContext(t.Context(), "tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	<-accepted

	conns.Disconnect()
	_ = c.SetReadDeadline(time.Now().Add(wait.Limit)) // the read reports a broken connection
	_, err = c.Read(make([]byte, 1))
	if !errors.Is(err, io.EOF) {
		t.Errorf("read: %v, want a closed connection", err)
	}
}
