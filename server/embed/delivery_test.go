//go:build integration || long

package embed_test

import (
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/server/embed"
	"sluice/tests/testkit/slowlink"
	"sluice/tests/testkit/wait"
)

func TestCloseDeliversResponsesOverASlowLink(t *testing.T) {
	sockets, err := os.MkdirTemp("", "") // the path of t.TempDir is too long for a socket
	must(t, err)
	defer func() { must(t, os.RemoveAll(sockets)) }()
	either := anyServer()
	either.NextProtos = []string{"h2", "http/1.1"}
	var running sync.WaitGroup // the cases only wait, so t.Parallel's limit would waste time
	defer running.Wait()
	for _, transport := range []string{"native", "grpc-go"} {
		path := sockets + "/" + transport
		for name, c := range map[string]struct {
			network, url string
			security     credentials.TransportCredentials
		}{
			"TCP":            {"tcp", "http://127.0.0.1:0", insecure.NewCredentials()},
			"TLS":            {"tcp", "https://127.0.0.1:0", credentials.NewTLS(anyServer())},
			"TLS with HTTP1": {"tcp", "https://127.0.0.1:0", credentials.NewTLS(either)},
			"Unix":           {"unix", "unix://" + path, insecure.NewCredentials()},
			"Unix with TLS":  {"unix", "unixs://" + path + "s", credentials.NewTLS(anyServer())},
		} {
			running.Go(func() {
				t.Run(transport+"/"+name, func(t *testing.T) {
					m := startReady(t, embed.Config{
						DataDir: t.TempDir(), ClientURLs: []string{c.url}, ShutdownGrace: time.Hour,
						Flags: []string{"--unsafe-no-fsync", "--auto-tls", "--transport=" + transport},
					})
					_, address, _ := strings.Cut(m.ClientURLs()[0], "://")
					slowlink.CheckStop(t, c.network, address, c.security, func() { go func() { _ = m.Close() }() })
					awaitClosed(t, m)
				})
			})
		}
	}
}

func TestCloseDeliversJSONOverASlowLink(t *testing.T) {
	onEveryHTTPServer(t, func(t *testing.T, m *embed.Member, c *http.Client) {
		const valueBytes = 450_000
		url := m.ClientURLs()[0]
		c.Transport.(*http.Transport).DialContext = slowlink.Dial
		watch := openStream(t, c, url+"/v3/watch", createWatch)
		dialer := websocket.Dialer{TLSClientConfig: anyServer(), NetDialContext: slowlink.Dial}
		socket, response, err := dialer.Dial(strings.Replace(url, "http", "ws", 1)+"/v3/kv/range", nil)
		must(t, err)
		defer func() { _, _ = socket.Close(), response.Body.Close() }()
		_, err = inProcess(t, m).Put(wait.Context(t), "a", strings.Repeat("v", valueBytes))
		must(t, err)
		must(t, socket.WriteMessage(websocket.TextMessage, []byte(`{"key":"YQ=="}`)))
		_, message, err := socket.NextReader()
		must(t, err)
		_, err = watch.Peek(1)
		must(t, err)

		go func() { _ = m.Close() }()
		var reading sync.WaitGroup
		reading.Go(func() {
			text, err := io.ReadAll(message)
			if err != nil || len(text) < valueBytes {
				t.Errorf("the websocket's response ended after %d bytes with %v", len(text), err)
			}
		})
		text, err := io.ReadAll(watch)
		event, last, _ := strings.Cut(string(text), "\n")
		if err != nil || len(event) < valueBytes || !strings.HasPrefix(last, unavailableLine) {
			t.Errorf("the watch ended after %d bytes with %.100q and %v", len(event), last, err)
		}
		reading.Wait()
		awaitClosed(t, m)
	})
}
