package fleet

import (
	"errors"
	"iter"
	"math"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
)

var errMalformed = errors.New("malformed response")

// scanner is a response that takes the few fields that it needs from gRPC's receive buffers. Lists and watches carry
// nearly all of the load's bytes, and decoding them would cost the generator as much as the server spends.
type scanner interface{ scan(c *cursor, size uint64) }

// codec is the protobuf codec, except that it lets a scanner read its own message.
type codec struct{ encoding.CodecV2 }

// Name is empty, so that the content type stays that of etcd's client.
func (codec) Name() string { return "" }

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	s, ok := v.(scanner)
	if !ok {
		return c.CodecV2.Unmarshal(data, v)
	}
	at := cursor{rest: data}
	s.scan(&at, uint64(data.Len()))
	if at.malformed {
		return errMalformed
	}
	return nil
}

func callOptions() []grpc.CallOption {
	return []grpc.CallOption{
		grpc.ForceCodecV2(codec{encoding.GetCodecV2(proto.Name)}),
		grpc.MaxCallRecvMsgSize(math.MaxInt32), grpc.WaitForReady(true),
	}
}

// cursor reads a protobuf message that is spread over several buffers.
type cursor struct {
	current   []byte
	rest      mem.BufferSlice
	offset    uint64
	malformed bool
}

// take consumes up to n bytes, and at least one unless the message has ended.
func (c *cursor) take(n uint64) []byte {
	for len(c.current) == 0 {
		if len(c.rest) == 0 {
			c.malformed = true
			return nil
		}
		c.current, c.rest = c.rest[0].ReadOnlyData(), c.rest[1:]
	}
	n = min(n, uint64(len(c.current)))
	part := c.current[:n]
	c.current, c.offset = c.current[n:], c.offset+n
	return part
}

func (c *cursor) appendBytes(dst []byte, n uint64) []byte {
	for end := c.offset + n; c.offset < end && !c.malformed; {
		dst = append(dst, c.take(end-c.offset)...)
	}
	return dst
}

func (c *cursor) varint() (v uint64) {
	for shift := 0; shift < 64; shift += 7 {
		b := c.take(1)
		if b == nil {
			break
		}
		v |= uint64(b[0]&0x7f) << shift
		if b[0] < 0x80 {
			return v
		}
	}
	c.malformed = true
	return 0
}

// fields yields the fields in the next size bytes: the number, and the value of a varint or the length of any other
// field. Whatever the loop's body does not read of a field is skipped.
func (c *cursor) fields(size uint64) iter.Seq2[protowire.Number, uint64] {
	return func(yield func(protowire.Number, uint64) bool) {
		for end := c.offset + size; c.offset < end && !c.malformed; {
			number, kind := protowire.DecodeTag(c.varint())
			value := c.varint()
			next := c.offset
			if kind == protowire.BytesType {
				next += value
			} else if kind != protowire.VarintType { // etcd's responses have no other kinds
				c.malformed = true
			}
			c.malformed = c.malformed || next > end || next < c.offset
			if c.malformed || !yield(number, value) {
				return
			}
			for c.offset < next && !c.malformed {
				c.take(next - c.offset)
			}
		}
	}
}

// page is what a list needs of a RangeResponse.
type page struct {
	keys, count int
	more        bool
	lastKey     []byte
}

func (p *page) scan(c *cursor, size uint64) {
	const kvs, more, count, key = 2, 3, 4, 1
	for field, v := range c.fields(size) {
		switch field {
		case kvs:
			p.keys++
			for field, v := range c.fields(v) {
				if field == key {
					p.lastKey = c.appendBytes(p.lastKey[:0], v)
				}
			}
		case more:
			p.more = v != 0
		case count:
			p.count = int(v)
		}
	}
}

// chunks adds up the messages of a RangeStream.
type chunks struct{ page }

func (s *chunks) scan(c *cursor, size uint64) {
	const rangeResponse = 1
	for field, v := range c.fields(size) {
		if field == rangeResponse {
			s.page.scan(c, v)
		}
	}
}

// delivery is what a watcher needs of a WatchResponse.
type delivery struct {
	header    int64 // its revision
	created   bool
	canceled  bool
	compacted int64
	reason    []byte
	revision  int64 // of the last event
	stamps    []stamp
}

// reached returns the revision up to which the watcher now has all events, or 0 if the response does not tell.
func (d *delivery) reached() int64 {
	if d.created || d.revision > 0 {
		return d.revision
	}
	return d.header
}

func (d *delivery) scan(c *cursor, size uint64) {
	const header, headerRevision, created = 1, 3, 3
	const canceled, compactRevision, cancelReason, events, kv = 4, 5, 6, 11, 2
	*d = delivery{stamps: d.stamps[:0]}
	for field, v := range c.fields(size) {
		switch field {
		case header:
			for field, v := range c.fields(v) {
				if field == headerRevision {
					d.header = int64(v)
				}
			}
		case created:
			d.created = v != 0
		case canceled:
			d.canceled = v != 0
		case compactRevision:
			d.compacted = int64(v)
		case cancelReason:
			d.reason = c.appendBytes(nil, v)
		case events:
			for field, v := range c.fields(v) {
				if field == kv {
					d.scanKeyValue(c, v)
				}
			}
		}
	}
}

func (d *delivery) scanKeyValue(c *cursor, size uint64) {
	const modRevision, value = 3, 5
	for field, v := range c.fields(size) {
		if field == modRevision {
			d.revision = int64(v)
		} else if field == value && v >= uint64(headerBytes) {
			var header [headerBytes]byte
			c.appendBytes(header[:0], uint64(headerBytes))
			d.stamps = append(d.stamps, parseStamp(&header))
		}
	}
}
