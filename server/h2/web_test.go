package h2_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/http2"

	"sluice/server/h2"
)

// web is what the tests' servers do with requests that are none of gRPC.
func web() http.Handler {
	mux := http.NewServeMux()
	sum := func(b []byte) string { return fmt.Sprintf("%d bytes, sum %x", len(b), crc32.ChecksumIEEE(b)) }
	mux.HandleFunc("/tell", func(w http.ResponseWriter, r *http.Request) {
		names := make([]string, 0, len(r.Header))
		for name, v := range r.Header {
			names = append(names, fmt.Sprintf("%s=%q", name, v))
		}
		slices.Sort(names)
		fmt.Fprintf(w, "%s %s %s %s %d %v", r.Method, r.URL, r.Proto, r.Host, r.ContentLength, names)
	})
	mux.HandleFunc("/sum", func(w http.ResponseWriter, r *http.Request) {
		b, err := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s, %v", sum(b), err)
	})
	mux.HandleFunc("/big", func(w http.ResponseWriter, _ *http.Request) {
		for i := range 300 {
			if _, err := w.Write(bytes.Repeat([]byte{byte(i)}, 10_000)); err != nil {
				return
			}
		}
	})
	mux.HandleFunc("/refuse", func(w http.ResponseWriter, _ *http.Request) { // whatever is sent
		w.Header().Set("X-Why", "no")
		http.Error(w, "no", http.StatusTeapot)
	})
	mux.HandleFunc("/empty", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	mux.HandleFunc("/panic", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	mux.HandleFunc("/echo", func(w http.ResponseWriter, r *http.Request) {
		rc := http.NewResponseController(w)
		b := make([]byte, 100)
		for {
			n, err := r.Body.Read(b)
			if _, bad := w.Write(b[:n]); bad != nil || err != nil || rc.Flush() != nil {
				return
			}
		}
	})
	return mux
}

// webClient speaks HTTP/2 to address, without TLS.
func webClient(t *testing.T, address string) *http.Client {
	transport := &http2.Transport{AllowHTTP: true, DialTLSContext: func(ctx context.Context, network, _ string, _ *tls.Config) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, network, address)
	}}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

func toldWeb(resp *http.Response, err error) string {
	if err != nil {
		return "no answer: " + fmt.Sprint(errors.As(err, new(http2.StreamError)))
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	header := resp.Header.Clone()
	if header.Get("Date") != "" {
		header.Set("Date", "there")
	}
	if len(b) > 1000 {
		b = fmt.Appendf(nil, "%d bytes, sum %x", len(b), crc32.ChecksumIEEE(b))
	}
	return fmt.Sprintf("%s %d %v %q %v", resp.Status, resp.ContentLength, header, b, err)
}

// What is none of gRPC is answered as the HTTP/2 server of Go answers it.
func TestWeb(t *testing.T) {
	ref := &http2.Server{}
	refClient := webClient(t, accepting(t, func() {}, func(c net.Conn) {
		ref.ServeConn(c, &http2.ServeConnOpts{Handler: web()})
	}, func() {}))
	gotClient := webClient(t, nativeWeb(t, web()).address)
	for _, c := range []struct {
		method, path string
		body         int // bytes; -1: none
		header       []string
	}{
		{"GET", "/tell?a=b%20c", -1, []string{"X-Other", "1", "Cookie", "a=1; b=2"}},
		{"HEAD", "/tell", -1, nil},
		{"POST", "/tell", 10, []string{"Content-Type", "application/json"}},
		{"POST", "/sum", 0, nil},
		{"POST", "/sum", 3_000_000, nil},
		{"POST", "/sum", 1000, []string{"Expect", "100-continue"}},
		{"GET", "/big", -1, nil},
		{"POST", "/refuse", 3_000_000, nil},
		{"GET", "/empty", -1, nil},
		{"GET", "/panic", -1, nil},
		{"GET", "/missing", -1, nil},
		{"PUT", "/echo", 100_000, nil},
	} {
		tell := func(client *http.Client) string {
			var body io.Reader
			if c.body >= 0 {
				body = bytes.NewReader(bytes.Repeat([]byte("0123456789"), c.body/10))
			}
			req, err := http.NewRequestWithContext(within(t), c.method, "http://host"+c.path, body)
			if err != nil {
				t.Fatal(err)
			}
			for i := 0; i < len(c.header); i += 2 {
				req.Header.Set(c.header[i], c.header[i+1])
			}
			return toldWeb(client.Do(req))
		}
		for range 2 { // the second finds the connection in use
			if want, got := tell(refClient), tell(gotClient); got != want {
				t.Errorf("%s %s\nwant %s\ngot  %s", c.method, c.path, want, got)
			}
		}
	}
}

// A path that is none is answered, not reset.
func TestWebBadPath(t *testing.T) {
	r := nativeWeb(t, web()).connect(t)
	r.open(1, "", true, "", "", ":method", "GET", ":scheme", "http", ":path", "/%zz", ":authority", "x")
	f, ok := r.next().(*http2.HeadersFrame)
	if !ok || r.decode(f)[0].Value != "400" {
		t.Errorf("%v, want headers with 400", f)
	}
}

// Answers come while the client still sends, and both kinds of calls share a connection's limits.
func TestWebBothWays(t *testing.T) {
	s := nativeWeb(t, web(), func(cfg *h2.Config) { cfg.StreamsMax = 1 })
	client := webClient(t, s.address)
	for range 3 {
		body, send := io.Pipe()
		req, err := http.NewRequestWithContext(within(t), http.MethodPost, "http://host/echo", body)
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = io.WriteString(send, "one") }()
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		b := make([]byte, 10)
		n, err := io.ReadAtLeast(resp.Body, b, 3)
		if err != nil || string(b[:n]) != "one" {
			t.Fatalf("%q, %v", b[:n], err)
		}
		go func() {
			_, _ = io.WriteString(send, "two")
			send.Close()
		}()
		rest, err := io.ReadAll(resp.Body)
		if err != nil || string(rest) != "two" {
			t.Fatalf("%q, %v", rest, err)
		}
		resp.Body.Close()
	}
}

// A client that leaves ends its request for the handler, whether that reads or writes.
func TestWebClientLeaves(t *testing.T) {
	s := nativeWeb(t, web())
	client := webClient(t, s.address)
	for _, path := range []string{"/echo", "/big"} {
		ctx, cancel := context.WithCancel(within(t))
		body, send := io.Pipe()
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://host"+path, body)
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = io.WriteString(send, strings.Repeat("x", 200)) }()
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(resp.Body, make([]byte, 100)); err != nil {
			t.Fatal(err)
		}
		cancel()
		resp.Body.Close()
		send.Close()
	}
	// The test's end waits for all buffers, and fails with goroutines that are left.
}
