package store

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
)

// isolate hides the user's AWS settings, and returns the new home directory.
func isolate(t *testing.T) string {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") || name == "SSL_CERT_FILE" {
			t.Setenv(name, "")
		}
	}
	home := t.TempDir()
	t.Setenv("HOME", home)
	return home
}

func writeFile(t *testing.T, path, text string) string {
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// pipes is a listener that every address leads to, so that no request leaves the test.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if conn, ok := <-p; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}
func (p pipes) Close() error   { close(p); return nil }
func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }

// fake is an S3 server with the bucket "backups", which it finds in the path or in the host name.
type fake struct {
	// intercept sees each request first, and reports whether it has dealt with it.
	intercept func(w http.ResponseWriter, r *http.Request) bool

	mu       sync.Mutex
	objects  map[string][]byte
	requests []*http.Request
	dials    int
}

func refuse(w http.ResponseWriter, status int, code, more string) bool {
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code>%s</Error>", code, more)
	return true
}

// sent returns the requests with that method so far.
func (f *fake) sent(method string) (requests []*http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.requests {
		if r.Method == method {
			requests = append(requests, r)
		}
	}
	return requests
}

func (f *fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	f.requests = append(f.requests, r)
	f.mu.Unlock()
	if f.intercept != nil && f.intercept(w, r) {
		return
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	key := strings.TrimPrefix(r.URL.Path, "/")
	if !strings.HasPrefix(r.Host, "backups.s3.") {
		key = strings.TrimPrefix(key, "backups/")
	}
	f.mu.Lock()
	if r.Method == http.MethodPut {
		f.objects[key] = body
	}
	data, found := f.objects[key]
	f.mu.Unlock()
	switch {
	case key == "":
		_, _ = io.WriteString(w, "<ListBucketResult><Name>backups</Name></ListBucketResult>")
	case !found:
		refuse(w, http.StatusNotFound, "NoSuchKey", "")
	case r.Method == http.MethodDelete:
		w.WriteHeader(http.StatusNoContent)
	case r.Method != http.MethodPut:
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		_, _ = w.Write(data)
	}
}

// withFake runs a test in virtual time, with l at s3://backups/p.
func withFake(t *testing.T, l Location, test func(*testing.T, *fake, Store)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		f, listener := &fake{objects: map[string][]byte{}}, make(pipes, 100)
		server := &http.Server{Handler: f, ErrorLog: log.New(io.Discard, "", 0)}
		go func() { _ = server.Serve(listener) }()
		defer func() {
			must(t, server.Close())
			time.Sleep(time.Hour) // ends the handlers that sleep
		}()
		l.URL = "s3://backups/p"
		s, err := openS3(l)
		must(t, err)
		s.dial = func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			f.mu.Lock()
			defer f.mu.Unlock()
			f.dials++
			listener <- far
			return near, nil
		}
		defer func() {
			if client := s.client.Load(); client != nil {
				client.CredContext().Client.Transport.(*transport).connections.CloseIdleConnections()
			}
		}()
		test(t, f, s)
	})
}

// withKeys isolates the test, sets keys, and returns a location with an endpoint.
func withKeys(t *testing.T) Location {
	isolate(t)
	t.Setenv("AWS_ACCESS_KEY_ID", "the-id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "the-secret")
	return Location{Endpoint: "http://s3.localhost"}
}
