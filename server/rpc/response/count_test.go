package response

import (
	"math/rand/v2"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// The count does not depend on chunk boundaries.
func TestFieldsAreCountedInPieces(t *testing.T) {
	g := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var msg []byte
		want := int64(0)
		for range g.IntN(40) {
			num := protowire.Number(1 + g.IntN(20))
			if num == 2 {
				want++
			}
			switch g.IntN(4) {
			case 0:
				msg = protowire.AppendTag(msg, num, protowire.VarintType)
				msg = protowire.AppendVarint(msg, g.Uint64()>>g.IntN(64))
			case 1:
				msg = protowire.AppendFixed32(protowire.AppendTag(msg, num, protowire.Fixed32Type), g.Uint32())
			case 2:
				msg = protowire.AppendFixed64(protowire.AppendTag(msg, num, protowire.Fixed64Type), g.Uint64())
			default:
				content := make([]byte, g.IntN(300))
				msg = protowire.AppendBytes(protowire.AppendTag(msg, num, protowire.BytesType), content)
			}
		}
		c := fieldCounter{num: 2}
		for rest := msg; len(rest) > 0; {
			n := min(1+g.IntN(50), len(rest))
			c.add(rest[:n])
			rest = rest[n:]
		}
		if c.n != want {
			t.Fatalf("%d fields counted, want %d, in %x", c.n, want, msg)
		}
	}
}

// Malformed input stops the count without a panic.
func TestBrokenFieldsEndTheCount(t *testing.T) {
	for _, msg := range [][]byte{
		{0x13, 0x12, 0}, // a group
		{0x12, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1}, // a truncated field
		{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1},
	} {
		c := fieldCounter{num: 2}
		c.add(msg)
		if c.n > 1 {
			t.Errorf("%d fields counted in %x", c.n, msg)
		}
	}
}
