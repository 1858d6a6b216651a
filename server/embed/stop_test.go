//go:build integration || long

package embed_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/server/embed"
	"sluice/tests/testkit/wait"
)

const (
	createWatch     = `{"create_request":{"key":"YQ=="}}`
	unavailableLine = `{"error":{"code":14,`
)

// onEveryHTTPServer runs a test for each server that can get a JSON request. The member's grace never ends.
func onEveryHTTPServer(t *testing.T, test func(*testing.T, *embed.Member, *http.Client)) {
	t.Helper()
	for name, c := range map[string]struct {
		scheme, transport string
		http2             bool
	}{
		"HTTP1": {"http", "native", false}, "HTTP1 over TLS": {"https", "native", false},
		"HTTP2": {"https", "native", true}, "HTTP2 with grpc-go": {"https", "grpc-go", true},
	} {
		t.Run(name, func(t *testing.T) {
			m := startReady(t, embed.Config{
				DataDir: t.TempDir(), ClientURLs: []string{c.scheme + "://127.0.0.1:0"}, ShutdownGrace: time.Hour,
				Flags: []string{"--unsafe-no-fsync", "--auto-tls", "--transport=" + c.transport},
			})
			transport := &http.Transport{TLSClientConfig: anyServer(), ForceAttemptHTTP2: c.http2}
			defer transport.CloseIdleConnections()
			test(t, m, &http.Client{Transport: transport})
		})
	}
}

func anyServer() *tls.Config { return &tls.Config{InsecureSkipVerify: true} }

// postJSON returns the body of the response. The request lasts until the test ends.
func postJSON(t *testing.T, c *http.Client, url, body string) (*bufio.Reader, error) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := c.Do(request)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = response.Body.Close() })
	return bufio.NewReader(response.Body), nil
}

// openStream returns the body of a response after its first line.
func openStream(t *testing.T, c *http.Client, url, body string) *bufio.Reader {
	t.Helper()
	lines, err := postJSON(t, c, url, body)
	must(t, err)
	first, err := lines.ReadString('\n')
	if !strings.Contains(first, `"header"`) {
		t.Fatalf("%s responded with %q, %v", url, first, err)
	}
	return lines
}

func awaitClosed(t *testing.T, m *embed.Member) {
	t.Helper()
	select {
	case <-m.Done():
	case <-wait.Context(t).Done():
		t.Fatal("Close waits for the end of its grace")
	}
}

func inProcess(t *testing.T, m *embed.Member) *clientv3.Client {
	t.Helper()
	c, err := m.NewClient(clientv3.Config{})
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestCloseDoesNotWaitForOpenEndedCalls(t *testing.T) {
	onEveryHTTPServer(t, func(t *testing.T, m *embed.Member, c *http.Client) {
		const name = `{"name":"bg=="}`
		url, local := m.ClientURLs()[0], inProcess(t, m)
		<-local.Watch(t.Context(), "a", clientv3.WithCreatedNotify())
		openStream(t, c, url+"/v3/lock/lock", name)
		streams := []io.Reader{
			openStream(t, c, url+"/v3/watch", createWatch), openStream(t, c, url+"/v3beta/watch?x", createWatch),
			openStream(t, c, url+"/v3/election/observe", name),
		}
		locked := make(chan string, 1)
		go func() {
			var text []byte
			body, err := postJSON(t, c, url+"/v3/lock/lock", name)
			if err == nil {
				text, err = io.ReadAll(body)
			}
			locked <- fmt.Sprint(string(text), err)
		}()
		wait.For(t, "the second lock request", func() bool {
			r, err := local.Get(wait.Context(t), "n/", clientv3.WithPrefix())
			return err == nil && r.Count == 2
		})
		dialer := websocket.Dialer{TLSClientConfig: anyServer()}
		socket, response, err := dialer.Dial(strings.Replace(url, "http", "ws", 1)+"/v3/watch", nil)
		must(t, err)
		defer func() { _, _ = socket.Close(), response.Body.Close() }()
		must(t, socket.WriteMessage(websocket.TextMessage, []byte(createWatch)))
		_, _, err = socket.ReadMessage()
		must(t, err)

		go func() { _ = m.Close() }()
		awaitClosed(t, m)
		for i, stream := range streams {
			rest, err := io.ReadAll(stream)
			if err != nil || !strings.HasPrefix(string(rest), unavailableLine) {
				t.Errorf("stream %d ended with %q and %v, want Unavailable", i, rest, err)
			}
		}
		if response := <-locked; !strings.Contains(response, `"code":14`) {
			t.Errorf("the second lock request got %q, want Unavailable", response)
		}
		_, last, err := socket.ReadMessage()
		if !strings.HasPrefix(string(last), unavailableLine) {
			t.Errorf("the websocket ended with %q and %v, want Unavailable", last, err)
		}
	})
}

func TestCloseLetsASlowSnapshotFinishBesideAWatch(t *testing.T) {
	onEveryHTTPServer(t, func(t *testing.T, m *embed.Member, c *http.Client) {
		const megabytes = 12 // more than the buffers on the way hold
		url, local := m.ClientURLs()[0], inProcess(t, m)
		for range megabytes {
			_, err := local.Put(wait.Context(t), "key", strings.Repeat("v", 1<<20))
			must(t, err)
		}
		watch := openStream(t, c, url+"/v3/watch", createWatch)
		snapshot, err := postJSON(t, c, url+"/v3/maintenance/snapshot", "{}")
		must(t, err)

		go func() { _ = m.Close() }()
		time.Sleep(time.Second) // a stop that ignored the snapshot would end meanwhile
		_, err = local.Put(wait.Context(t), "a", "")
		must(t, err)
		event, err := watch.ReadString('\n')
		if !strings.Contains(event, `"events"`) {
			t.Errorf("the watch got %q and %v, want an event", event, err)
		}
		text, err := io.ReadAll(snapshot)
		if err != nil || len(text) < megabytes<<20 || strings.Contains(string(text), `"error"`) {
			t.Errorf("the snapshot ended after %d bytes with %v", len(text), err)
		}
		awaitClosed(t, m)
	})
}
