package rpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/server/conn/transport"
	"sluice/server/rpc/response"
)

// fill puts n keys of 100 KiB each.
func fill(t *testing.T, s *testServer, n int) {
	t.Helper()
	kv := s.kv(t)
	value := bytes.Repeat([]byte("v"), 100<<10)
	for i := range n {
		if _, err := kv.Put(within(t), &pb.PutRequest{Key: fmt.Appendf(nil, "k%03d", i), Value: value}); err != nil {
			t.Fatal(err)
		}
	}
}

// writeRequest asks for all keys on stream 1.
func writeRequest(t *testing.T, framer *http2.Framer) {
	t.Helper()
	var block bytes.Buffer
	enc := hpack.NewEncoder(&block)
	for _, f := range [][2]string{
		{":method", "POST"}, {":scheme", "http"}, {":path", "/etcdserverpb.KV/Range"}, {":authority", "h"},
		{"content-type", "application/grpc"}, {"te", "trailers"},
	} {
		if err := enc.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]}); err != nil {
			t.Fatal(err)
		}
	}
	err := framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block.Bytes(), EndHeaders: true})
	if err == nil {
		err = framer.WriteData(1, true, []byte{0, 0, 0, 0, 6, 0x0a, 1, 'k', 0x12, 1, 'l'})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// stall opens a connection by hand, asks for everything, and never opens the window.
func stall(t *testing.T, s *testServer) net.Conn {
	t.Helper()
	c := dialTCP(t, s)
	framer := pingsFrom(t, c, 0)
	writeRequest(t, framer)
	return c
}

// A client that stops reading holds its share of the budget until its call is reset for it, by grpc-go with its
// connection, and a client that goes away frees its share at once: those who wait for it are served (design.md
// section 4).
func TestStalledReader(t *testing.T) {
	s := newServer(t, func(c *Config, _ *transport.ListenConfig) {
		c.ReadBudgetBytes = 1 << 20
		c.ReadStall = 300 * time.Millisecond
	})
	fill(t, s, 9)
	for _, leaves := range []bool{true, false} {
		began := time.Now()
		c := stall(t, s)
		for framer, responding := http2.NewFramer(c, c), false; !responding; { // the response then has its share
			f, err := framer.ReadFrame()
			if err != nil {
				t.Fatal(err)
			}
			responding = f.Header().StreamID == 1 && f.Header().Type == http2.FrameHeaders
		}
		if free, _, _ := s.budget.Usage(); free >= 200<<10 && time.Since(began) < s.cfg.ReadStall {
			t.Fatalf("%d bytes are free beside a stalled response", free)
		}
		if leaves {
			c.Close()
		}
		r, err := s.kv(t).Range(within(t), &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")})
		if err != nil || len(r.Kvs) != 9 {
			t.Fatalf("client leaves %v: %d keys, %v", leaves, len(r.GetKvs()), err)
		}
		switch {
		case leaves:
		case s.cfg.Transport == TransportNative:
			onlyCallReset(t, c)
		default: // the server has closed it: reading comes to an end
			if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Error("the connection is still open")
			}
		}
	}
}

// onlyCallReset reads until call 1 is reset, and fails if the connection does not live on.
func onlyCallReset(t *testing.T, c net.Conn) {
	t.Helper()
	framer := http2.NewFramer(c, c)
	for reset := false; ; {
		f, err := framer.ReadFrame()
		if err != nil {
			t.Fatal(err)
		}
		switch f := f.(type) {
		case *http2.RSTStreamFrame:
			if reset = f.StreamID == 1 && f.ErrCode == http2.ErrCodeEnhanceYourCalm; !reset {
				t.Fatalf("stream %d is reset with %v", f.StreamID, f.ErrCode)
			}
			if err := framer.WritePing(false, [8]byte{7}); err != nil {
				t.Fatal(err)
			}
		case *http2.PingFrame:
			if f.IsAck() && f.Data == [8]byte{7} && reset {
				return
			}
		}
	}
}

// What waits for the budget ends with its client's deadline.
func TestBudgetDeadline(t *testing.T) {
	s := newServer(t, func(c *Config, _ *transport.ListenConfig) { c.ReadBudgetBytes = 1 << 20 })
	fill(t, s, 9)
	all, err := s.budget.Acquire(context.Background(), response.Requester{}, 1<<20, new(response.Pool))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	kv := s.kv(t)
	_, err = kv.Range(ctx, &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")})
	if status.Code(err) != codes.DeadlineExceeded {
		t.Error(err)
	}
	// A small answer is not counted.
	count := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), CountOnly: true}
	if _, err := kv.Range(within(t), count); err != nil {
		t.Error(err)
	}
	all.Release()
	if _, err := kv.Range(within(t), &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}); err != nil {
		t.Error(err)
	}
}
