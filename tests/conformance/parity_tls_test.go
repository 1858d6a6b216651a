//go:build integration || long

package conformance

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"sluice/tests/testkit"
)

// secured runs d with certificates of its own and returns its https address.
func secured(t *testing.T, s *party) {
	t.Helper()
	s.Client = strings.Replace(s.Client, "http://", "https://", 1)
	s.Extra = append(s.Extra, "--auto-tls", "--self-signed-cert-validity=1")
	t.Cleanup(s.Kill)
	if err := s.Spawn(); err != nil {
		t.Fatal(err)
	}
	deadline := time.After(30 * time.Second)
	for {
		if a := s.overTLS(t.Context(), tlsCall{alpn: []string{"http/1.1"}, method: "GET", path: "/health"}); a.status == 200 {
			return
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-s.Exited():
			t.Fatalf("%s ended\n%s", s.Program, s.Log())
		case <-deadline:
			t.Fatalf("%s is not ready\n%s", s.Program, s.Log())
		}
	}
}

// tlsCall is a request over TLS. What the client offers decides which protocol it speaks.
type tlsCall struct {
	alpn         []string
	min, max     uint16
	http2        bool // HTTP/2 is spoken, whatever was agreed on
	method, path string
	body         []byte
	headers      []string
}

type tlsAnswer struct {
	failed      string
	alpn        string
	version     uint16
	status      int
	contentType string
	grpcStatus  string
	body        string
}

func (s *party) overTLS(ctx context.Context, c tlsCall) (a tlsAnswer) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	raw, err := (&net.Dialer{}).DialContext(ctx, "tcp", strings.TrimPrefix(s.Client, "https://"))
	if err != nil {
		return tlsAnswer{failed: "dial"}
	}
	defer raw.Close()
	conn := tls.Client(raw, &tls.Config{
		InsecureSkipVerify: true, NextProtos: c.alpn, MinVersion: c.min, MaxVersion: c.max, // it signs its own
	})
	if err := conn.HandshakeContext(ctx); err != nil {
		return tlsAnswer{failed: "handshake"}
	}
	st := conn.ConnectionState()
	// Where only HTTP/1.1 is offered the reference agrees on nothing, which means the same.
	a = tlsAnswer{alpn: strings.TrimPrefix(st.NegotiatedProtocol, "http/1.1"), version: st.Version}
	req, err := http.NewRequestWithContext(ctx, c.method, s.Client+c.path, strings.NewReader(string(c.body)))
	if err != nil {
		a.failed = "request"
		return a
	}
	for i := 0; i < len(c.headers); i += 2 {
		req.Header.Set(c.headers[i], c.headers[i+1])
	}
	var trip http.RoundTripper
	if c.http2 {
		transport := &http2.Transport{}
		if trip, err = transport.NewClientConn(conn); err != nil {
			a.failed = "HTTP/2"
			return a
		}
	} else {
		trip = &http.Transport{DialTLSContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil }}
	}
	resp, err := trip.RoundTrip(req)
	if err != nil {
		a.failed = "no answer"
		return a
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		a.failed = "body"
	}
	a.status, a.contentType, a.body = resp.StatusCode, resp.Header.Get("Content-Type"), same(string(data))
	if strings.HasPrefix(a.contentType, "application/grpc") {
		a.body = fmt.Sprint(len(data) > 0)
		a.grpcStatus = resp.Trailer.Get("Grpc-Status") + resp.Header.Get("Grpc-Status")
	}
	return a
}

// What a client offers in its handshake, and what it then speaks, over TLS.
func TestParityTLS(t *testing.T) {
	t.Parallel()
	p := &pair{&party{Daemon: etcd(t)}, &party{Daemon: sluice(t, "--cors=*")}}
	var wg sync.WaitGroup
	for _, s := range []*party{p.ref, p.got} {
		wg.Go(func() { secured(t, s) })
	}
	wg.Wait()
	get := frame(0, encoded(t, &pb.RangeRequest{Key: []byte("k")}))
	rpc := tlsCall{method: "POST", path: pathRange, body: get, headers: grpcHeaders()}
	health := tlsCall{method: "GET", path: "/health"}
	gateway := tlsCall{method: "POST", path: "/v3/kv/range", body: []byte(`{"key":"aw=="}`)}
	other := tlsCall{method: "POST", path: pathRange, body: get, headers: []string{"Content-Type", "text/plain"}}
	for _, alpn := range [][]string{
		nil, {"h2"}, {"http/1.1"}, {"h2", "http/1.1"}, {"http/1.1", "h2"}, {"http/1.0"}, {"x"}, {"x", "h2"}, {"h2c"},
	} {
		for name, call := range map[string]tlsCall{"rpc": rpc, "health": health, "gateway": gateway, "other type": other} {
			for _, speaks := range []bool{false, true} {
				call.alpn, call.http2 = alpn, speaks
				ref, got := both(p, func(s *party) tlsAnswer { return s.overTLS(t.Context(), call) })
				onlyH2 := slices.Contains(alpn, "h2") && !slices.Contains(alpn, "http/1.1")
				if testkit.Transport() == "grpc-go" && onlyH2 && speaks && name != "rpc" {
					// An intended difference: see docs/differences.md.
					ref.status, ref.contentType, ref.grpcStatus, ref.body = 415, "application/grpc", "3", "false"
				}
				if ref != got {
					t.Errorf("%q, HTTP/2 %v, %s\nreference: %+v\nsluice:    %+v", alpn, speaks, name, ref, got)
				}
			}
		}
	}
	for _, version := range []uint16{tls.VersionTLS10, tls.VersionTLS11, tls.VersionTLS12, tls.VersionTLS13} {
		call := health
		call.alpn, call.min, call.max = []string{"http/1.1"}, version, version
		ref, got := both(p, func(s *party) tlsAnswer { return s.overTLS(t.Context(), call) })
		if ref != got {
			t.Errorf("TLS %x\nreference: %+v\nsluice:    %+v", version, ref, got)
		}
	}
}

// A client that keeps changing the size of its header table while it is answered does not end the member. Of the
// reference it does: the HTTP/2 server of Go up to 1.26 changes the table that an answer is being written with.
func TestHeaderTableThatChanges(t *testing.T) {
	t.Parallel()
	d := secure(t)
	metrics := strings.Replace(d.Client, "127.0.0.1", "127.0.0.2", 1)
	d.Extra = append(d.Extra, "--listen-metrics-urls="+metrics)
	start(t, d)
	var clients sync.WaitGroup
	for range 4 {
		for _, url := range []string{d.Client, metrics} {
			clients.Go(func() {
				if err := changeTables(t.Context(), strings.TrimPrefix(url, "https://")); err != nil {
					t.Errorf("%s: %v", url, err)
				}
			})
		}
	}
	clients.Wait()
	select {
	case <-d.Exited():
		t.Errorf("the member has ended\n%s", d.Log())
	default:
	}
}

// changeTables makes calls, with changes of the table's size among them, until the last one is answered.
func changeTables(ctx context.Context, address string) error {
	const calls, changes = 10_000, 30
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(time.Minute, cancel) // all calls together can take longer on a busy machine
	defer silence.Stop()
	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2", "http/1.1"}}}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	out := bufio.NewWriter(conn)
	fr := http2.NewFramer(out, conn)
	if _, err := out.WriteString(http2.ClientPreface); err != nil {
		return err
	}
	sent := make(chan error, 1)
	go func() {
		err := errors.Join(fr.WriteSettings(), fr.WriteWindowUpdate(0, 1<<30))
		var block bytes.Buffer
		fields := hpack.NewEncoder(&block)
		for i := 0; i < calls && err == nil; i++ {
			block.Reset()
			for _, f := range [][2]string{
				{":method", "POST"}, {":scheme", "https"}, {":authority", "x"}, {":path", fmt.Sprintf("/s%d/m", i)},
				{"content-type", "application/grpc"}, {"te", "trailers"}, // the answer names the path
			} {
				if err == nil {
					err = fields.WriteField(hpack.HeaderField{Name: f[0], Value: f[1], Sensitive: true})
				}
			}
			if err == nil {
				err = fr.WriteHeaders(http2.HeadersFrameParam{
					StreamID: uint32(2*i + 1), BlockFragment: block.Bytes(), EndStream: true, EndHeaders: true,
				})
			}
			for n := uint32(0); i%4 == 0 && n < changes && err == nil; n++ {
				err = fr.WriteSettings(http2.Setting{ID: http2.SettingHeaderTableSize, Val: n % 2 * 4096})
			}
		}
		if err == nil {
			err = out.Flush()
		}
		sent <- err
	}()
	for {
		f, err := fr.ReadFrame()
		if err != nil {
			return err
		}
		silence.Reset(time.Minute)
		_, refused := f.(*http2.RSTStreamFrame) // being one too many at a time
		if h := f.Header(); h.StreamID == 2*calls-1 && (refused || h.Flags.Has(http2.FlagDataEndStream)) {
			return <-sent
		}
		if g, ok := f.(*http2.GoAwayFrame); ok {
			return fmt.Errorf("%v %s", g, g.DebugData())
		}
	}
}
