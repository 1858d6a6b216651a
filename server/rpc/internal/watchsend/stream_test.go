package watchsend

import (
	"errors"
	"testing"

	"google.golang.org/grpc"

	"sluice/server/rpc/response"
	"sluice/stages/watch"
	"sluice/stages/wire"
	"sluice/tracing/metrics"
)

// nowhere is a buffering stream that discards its messages.
type nowhere struct{ grpc.ServerStream }

func (nowhere) SendHeld(any) error                          { return errors.New("the response was assembled") }
func (nowhere) AwaitSent()                                  {}
func (nowhere) SendHeldEach([]byte, [][]byte, []byte) error { return nil }
func (nowhere) Flush()                                      {}

// A response with one run of events costs no allocation, whatever its size.
func TestAllocationsPerWatchResponse(t *testing.T) {
	s := New(Config{
		Header:  func(revision int64) wire.Header { return wire.Header{ClusterID: 1, MemberID: 2, Revision: revision} },
		Metrics: metrics.New(false),
	})
	b := s.batches.Get().(*batch)
	const messages = 64
	heads := [][]byte{{0x10, 1}, {0x10, 2}}
	for _, size := range []int{0, 100, 100_000} {
		b.msgs = append(b.msgs[:0], make([]watch.Message, messages)...)
		for i := range b.msgs {
			b.msgs[i] = watch.Message{Revision: 1 << 40, Heads: heads, Events: [][]byte{make([]byte, size)}}
		}
		w := &Stream{s: s, ss: nowhere{}, held: nowhere{}}
		per := testing.AllocsPerRun(100, func() {
			b.begin(s)
			for i := range b.msgs {
				if _, err := w.sendMessage(b, &b.msgs[i]); err != nil {
					t.Fatal(err)
				}
			}
		}) / messages
		if per > 0.01 {
			t.Errorf("%.2f allocations per message of %d bytes", per, size)
		}
	}
}

// retainingStream keeps its messages, as grpc-go does for a client that does not read.
type retainingStream struct {
	grpc.ServerStream
	sent []*response.Message
}

func (s *retainingStream) SendMsg(m any) error {
	s.sent = append(s.sent, m.(*response.Message))
	return nil
}

func TestSmallWatchResponseKeepsNoPooledBuffer(t *testing.T) {
	pool, ss := response.NewPoisonPool(), &retainingStream{}
	s := New(Config{Buffers: pool})
	m := &watch.Message{Revision: 5, Heads: [][]byte{{0x10, 1}}, Events: [][]byte{{0x5a, 0}, {0x5a, 0}}, Bytes: 6}
	b := &batch{s: s}
	if _, err := (&Stream{s: s, ss: ss}).sendMessage(b, m); err != nil {
		t.Fatal(err)
	}
	if got, want := ss.sent[0].Bytes(), m.AppendTo(nil, b.header); string(got) != string(want) || pool.Out() != 0 {
		t.Errorf("sent %x in %d pooled buffers, want %x in none", got, pool.Out(), want)
	}
}
