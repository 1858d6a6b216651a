package watchsend

import (
	"slices"

	"google.golang.org/grpc/mem"

	"sluice/server/rpc/response"
	"sluice/stages/watch"
	"sluice/stages/wire"
)

// sharedEventBytes is the size from which a run of encoded events is shared by all its watchers instead of copied.
const sharedEventBytes = 1 << 10

// batch is the pooled working memory of Send.
type batch struct {
	s         *Senders
	msgs      []watch.Message
	permitted []watch.Message // what a guard leaves of msgs
	header    wire.Header
	encoded   []byte // header as a protobuf field; empty if it is out of date
}

// begin starts a batch, whose headers carry the current term.
func (b *batch) begin(s *Senders) {
	b.s = s
	now := s.cfg.Header(b.header.Revision)
	if now != b.header {
		b.header, b.encoded = now, b.encoded[:0]
	}
}

// encodedHeader returns the header for a revision. It is valid until the next call.
func (b *batch) encodedHeader(revision int64) []byte {
	if b.header.Revision != revision || len(b.encoded) == 0 {
		b.header.Revision = revision
		b.encoded = b.header.AppendField(b.encoded[:0])
	}
	return b.encoded
}

// exact is like pieces, but copies a small response into a buffer of its exact size. grpc-go queues 64 KiB of responses
// for a client that does not read. In pooled chunks, they would retain a hundred times as much.
func (b *batch) exact(m *watch.Message, head []byte) *response.Message {
	r := new(response.Message)
	r.Set(mem.SliceBuffer(slices.Concat(append([][]byte{b.encoded, head}, m.Events...)...)))
	return r
}

// pieces assembles a response from the last encoded header, head and the events of m. It copies small runs of events
// into one chunk, and shares large ones.
func (b *batch) pieces(m *watch.Message, head []byte) *response.Message {
	a := response.NewBuilder(b.s.cfg.Buffers, m.Bytes/len(m.Heads)+len(b.encoded))
	a.Append(b.encoded)
	a.Append(head)
	for _, evs := range m.Events {
		if len(evs) < sharedEventBytes {
			a.Append(evs)
			continue
		}
		a.AppendShared(evs)
	}
	return a.Finish()
}
