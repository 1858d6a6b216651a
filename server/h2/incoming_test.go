package h2_test

import (
	"bytes"
	"compress/gzip"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"sluice/server/h2"
)

const (
	largeBytes        = 20_000
	accepted, refused = "status 0", "status 8"
)

// testBudget has room for two large requests.
type testBudget struct {
	*h2.RequestBudget
	limit   atomic.Int64
	stalled chan net.Addr
}

func newBudget(stall time.Duration) *testBudget { return newBudgetWith(stall, nil) }

func newBudgetWith(stall time.Duration, writes *h2.WriteLimit) *testBudget {
	b := &testBudget{stalled: make(chan net.Addr, 100)}
	b.limit.Store(2 * largeBytes)
	b.RequestBudget = h2.NewRequestBudget(h2.RequestLimit{
		BytesMax: b.limit.Load, Refuse: func(_, _ int64) error { return status.Error(codes.ResourceExhausted, "full") },
		Stall: stall, Stalled: func(client net.Addr) { b.stalled <- client }, Writes: writes,
	})
	return b
}

func (b *testBudget) option(c *h2.Config) { c.Incoming = b.RequestBudget }

// uploader sends Echo requests, whole or in steps.
type uploader struct {
	*raw
	lastID uint32
}

func newUploader(t *testing.T, s *served) *uploader {
	r := s.connect(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 20})
	r.must(r.WriteWindowUpdate(0, 1<<20))
	return &uploader{raw: r}
}

func (u *uploader) message(size int) []byte {
	value := &bytesValue{Value: make([]byte, size)}
	for proto.Size(value) > size {
		value.Value = value.Value[1:]
	}
	m, err := proto.Marshal(value)
	u.must(err)
	return m
}

func (u *uploader) start(data []byte, headers ...string) (id uint32) {
	u.lastID = u.lastID + 1 | 1
	u.open(u.lastID, "Echo", false, headers...)
	u.send(u.lastID, data)
	return u.lastID
}

// announce sends the length of a large request, and returns once the server has read it.
func (u *uploader) announce() (id uint32) {
	id = u.start(envelope(0, u.message(largeBytes))[:5])
	u.sync()
	return id
}

// sync returns once the server has read all frames so far.
func (u *uploader) sync() {
	u.t.Helper()
	u.finish(u.start(hello()), nil, accepted)
}

func (u *uploader) finish(id uint32, rest []byte, want string) {
	u.t.Helper()
	u.send(id, rest)
	u.must(u.WriteData(id, true, nil))
	if got := u.outcome(id); got != want {
		u.t.Fatalf("call %d: %s, want %s", id, got, want)
	}
}

func (u *uploader) echo(size int, want string) {
	u.t.Helper()
	u.finish(u.start(envelope(0, u.message(size))), nil, want)
}

func (u *uploader) echoCompressed(size int, want string) {
	u.t.Helper()
	var packed bytes.Buffer
	w, err := gzip.NewWriterLevel(&packed, gzip.HuffmanOnly) // an eighth of the size
	u.must(err)
	_, err = w.Write(u.message(size))
	u.must(err)
	u.must(w.Close())
	u.finish(u.start(envelope(1, packed.Bytes()), "grpc-encoding", "gzip"), nil, want)
}

// echoOnceFreed repeats a request that needs the whole budget until it is accepted.
func (u *uploader) echoOnceFreed() {
	u.t.Helper()
	for {
		id := u.start(envelope(0, u.message(2*largeBytes)))
		u.must(u.WriteData(id, true, nil))
		switch got := u.outcome(id); got { // the connection's deadline ends the loop
		case accepted:
			return
		case refused:
		default:
			u.t.Fatalf("call %d: %s", id, got)
		}
	}
}

func TestServersShareTheRequestBudget(t *testing.T) {
	budget := newBudget(time.Hour)
	first, second := newUploader(t, native(t, budget.option)), newUploader(t, native(t, budget.option))
	completed, cancelled := first.announce(), second.announce()
	first.echo(largeBytes, refused)
	second.echo(16<<10+1, refused)
	second.echo(16<<10, accepted)

	first.finish(completed, first.message(largeBytes), accepted)
	first.echo(largeBytes+1, refused)
	first.echo(largeBytes, accepted)

	second.must(second.WriteRSTStream(cancelled, http2.ErrCodeCancel))
	second.echo(3*largeBytes, accepted) // alone, it may exceed the budget

	first.announce()
	second.echo(2*largeBytes, refused)
	first.must(first.conn.Close())
	second.echoOnceFreed()
}

// retainingCodec keeps a reference to each request, as a handler does whose request aliases the buffer.
type retainingCodec struct {
	encoding.CodecV2
	retained chan mem.BufferSlice
}

func (c retainingCodec) Unmarshal(data mem.BufferSlice, v any) error {
	data.Ref()
	c.retained <- append(mem.BufferSlice{}, data...)
	return c.CodecV2.Unmarshal(data, v)
}

func TestRequestCountsUntilItsBufferIsFreed(t *testing.T) {
	budget := newBudget(time.Hour)
	retained := make(chan mem.BufferSlice, 3)
	retain := func(c *h2.Config) { c.Codec = retainingCodec{c.Codec, retained} }
	u := newUploader(t, native(t, budget.option, retain))
	u.echo(largeBytes, accepted)
	u.echo(largeBytes, accepted)
	u.echo(largeBytes, refused)
	(<-retained).Free()
	u.echo(largeBytes, accepted)
}

func TestCompressedRequestCountsWithItsFullSize(t *testing.T) {
	budget := newBudget(time.Hour)
	u := newUploader(t, native(t, budget.option))
	u.echoCompressed(10*largeBytes, accepted) // alone, although the compressed form counts too
	u.announce()
	u.echoCompressed(largeBytes+1, refused)
	u.echoCompressed(largeBytes, accepted)
}

func TestOneConnectionLeavesAQuarterOfTheBudget(t *testing.T) {
	budget := newBudget(time.Hour)
	budget.limit.Store(4 * largeBytes)
	s := native(t, budget.option)
	slow, other := newUploader(t, s), newUploader(t, s)
	for range 3 {
		slow.announce()
	}
	slow.echo(largeBytes, refused)
	other.echo(largeBytes, accepted)
	other.echo(largeBytes+1, refused)

	budget.limit.Store(0)
	slow.echo(largeBytes, accepted)
	other.echo(largeBytes+1, accepted)
}

func TestUploadIsKeptWhileItsConnectionSendsOrNoRequestIsRefused(t *testing.T) {
	const checks = 5
	budget := newBudget(time.Hour)
	s := native(t, budget.option)
	slow, other := newUploader(t, s), newUploader(t, s)
	id := slow.announce()
	budget.CheckUploads(2 * checks)
	for range 3 {
		other.echo(2*largeBytes, refused)
		budget.CheckUploads(checks - 1)
		slow.echo(16<<10, accepted)
	}
	slow.finish(id, slow.message(largeBytes), accepted)

	id = slow.announce()
	for range checks { // a trickle is no progress
		slow.send(id, []byte{0})
		other.echo(2*largeBytes, refused)
		budget.CheckUploads(1)
	}
	if got := slow.outcome(id); got != "closed" {
		t.Errorf("the trickling call ended with %s", got)
	}
	if n := len(budget.stalled); n != 1 {
		t.Errorf("%d stalls were reported, want 1", n)
	}
}
