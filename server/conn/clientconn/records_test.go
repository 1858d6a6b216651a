package clientconn

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/mem"

	"sluice/server/h2"
	"sluice/tests/testkit/bubble"
)

// writeCounter counts the writes of one goroutine.
type writeCounter struct {
	net.Conn
	writes int
}

func (c *writeCounter) Write(p []byte) (int, error) {
	c.writes++
	return c.Conn.Write(p)
}

// A TLS write arrives intact in at most two socket writes, and Close interrupts a blocked write.
func TestRecordsAreJoined(t *testing.T) {
	certSource := httptest.NewTLSServer(nil)
	certSource.Close()
	bubble.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		socket := &writeCounter{Conn: far}
		conn := &Conn{Conn: socket}
		server := conn.CoalesceWrites(tls.Server(conn, certSource.TLS))
		client := tls.Client(near, &tls.Config{InsecureSkipVerify: true})
		ended := make(chan error)
		write := func(p []byte) {
			_, err := server.Write(p)
			ended <- err
		}
		sizes := []int{1, 64 << 10, 64 << 10, 1, recordBytesMax, recordBytesMax + 1, 64<<10 + 1, 64 << 10, 9}
		for i, size := range sizes {
			sent, got := make([]byte, size), make([]byte, size)
			_, _ = rand.Read(sent)
			socket.writes = 0
			go write(sent)
			if _, err := io.ReadFull(client, got); err != nil || <-ended != nil || !bytes.Equal(got, sent) {
				t.Fatalf("%d bytes did not come as they were sent: %v", size, err)
			}
			if i > 0 && socket.writes > 2 { // the first has the handshake
				t.Errorf("%d writes for %d bytes", socket.writes, size)
			}
		}
		go write(make([]byte, 64<<10))
		synctest.Wait()
		began := time.Now()
		_ = server.Close()
		if err := <-ended; err == nil || time.Since(began) > 0 {
			t.Errorf("the write ended with %v, %v after Close", err, time.Since(began))
		}
	})
}

// HTTP handlers authorize requests by their TLS state, so CoalesceWrites must not hide it.
func TestWebRequestKnowsItsTLS(t *testing.T) {
	certSource := httptest.NewTLSServer(nil)
	certSource.Close()
	bubble.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer func() { _ = near.Close() }()
		conn := &Conn{Conn: far}
		s := h2.New(h2.Config{Buffers: mem.DefaultBufferPool()})
		defer s.Stop()
		go s.Serve(h2.Conn{
			Conn: conn.CoalesceWrites(tls.Server(conn, certSource.TLS)), Peer: conn.Peer(),
			Web: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.TLS == nil || !r.TLS.HandshakeComplete {
					w.WriteHeader(http.StatusForbidden)
				}
			}),
		})
		// The dialer adds TLS itself, so the client speaks HTTP/2 without negotiating it.
		client := &http.Transport{
			Protocols: new(http.Protocols),
			DialContext: func(context.Context, string, string) (net.Conn, error) {
				return tls.Client(near, &tls.Config{InsecureSkipVerify: true}), nil
			},
		}
		client.Protocols.SetUnencryptedHTTP2(true)
		resp, err := (&http.Client{Transport: client}).Get("http://member/")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()
		if resp.StatusCode != http.StatusOK {
			t.Errorf("%s: the handler has not seen the handshake", resp.Status)
		}
	})
}
