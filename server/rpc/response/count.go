package response

import (
	"runtime"

	"google.golang.org/protobuf/encoding/protowire"
)

// fieldCounter counts the fields of an encoded message without joining its chunks. The message may be as large as
// the read budget, and is counted when the member is already slow.
type fieldCounter struct {
	num   protowire.Number
	n     int64
	part  part
	value uint64 // of the varint that is being read
	shift uint
	skip  uint64 // remaining bytes of the current field
}

// part is the parser state: the element that the next byte belongs to.
type part uint8

const (
	tagPart part = iota
	lengthPart
	varintPart
	malformed
)

// add consumes the next chunk.
func (c *fieldCounter) add(p []byte) {
	for len(p) > 0 && c.part != malformed {
		if c.skip > 0 {
			n := min(c.skip, uint64(len(p)))
			c.skip -= n
			p = p[n:]
			continue
		}
		c.value |= uint64(p[0]&0x7f) << c.shift
		c.shift += 7
		if last := p[0] < 0x80; last {
			c.varint(c.value)
			c.value, c.shift = 0, 0
		} else if c.shift > 63 {
			c.part = malformed
		}
		p = p[1:]
	}
}

// varint consumes a complete varint.
func (c *fieldCounter) varint(v uint64) {
	switch c.part {
	case lengthPart:
		c.skip = v
		c.part = tagPart
		return
	case varintPart:
		c.part = tagPart
		return
	}
	field, typ := protowire.DecodeTag(v)
	switch typ {
	case protowire.BytesType:
		c.part = lengthPart
	case protowire.VarintType:
		c.part = varintPart
	case protowire.Fixed32Type:
		c.skip = 4
	case protowire.Fixed64Type:
		c.skip = 8
	default:
		c.part = malformed
		return
	}
	if field == c.num {
		c.n++
	}
}

// CountFields counts the top-level fields numbered num, for logging.
func (m *Message) CountFields(num protowire.Number) int64 {
	c := fieldCounter{num: num}
	for _, b := range m.bufs {
		c.add(b.ReadOnlyData())
		runtime.Gosched()
	}
	return c.n
}
