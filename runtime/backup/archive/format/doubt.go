package format

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"time"
)

// Doubt bounds when the changes of a group or base were committed, if its time is only an estimate.
type Doubt struct {
	Index    uint64    // of its last entry
	Earliest time.Time // the zero time if there is no bound
	Latest   time.Time // Never if there is no bound
}

// Never is later than any time that a clock shows.
var Never = time.Date(9999, time.January, 1, 0, 0, 0, 0, time.UTC)

// Exact reports whether there is no doubt.
func (d Doubt) Exact() bool { return d.Earliest.Equal(d.Latest) }

// DoubtAt returns the bounds of the group or base that ends at index and has the time t.
func (c Content) DoubtAt(index uint64, t time.Time) Doubt {
	i, found := slices.BinarySearchFunc(c.Doubts, index, func(d Doubt, i uint64) int { return cmp.Compare(d.Index, i) })
	if found {
		return c.Doubts[i]
	}
	return Doubt{index, t, t}
}

// The doubts of an object are in a zstd skippable frame before its content, so readers that predate them skip them.
const (
	frameMagic       = 0x184d2a5d
	frameHeaderBytes = 8
	frameBytesMax    = 16 << 20
	doubtBytes       = 24
)

func doubtFrame(doubts []Doubt) []byte {
	order := binary.LittleEndian
	frame := order.AppendUint32(order.AppendUint32(nil, frameMagic), uint32(len(doubts)*doubtBytes))
	for _, d := range doubts {
		frame = order.AppendUint64(frame, d.Index)
		frame = order.AppendUint64(frame, uint64(d.Earliest.UnixMicro()))
		frame = order.AppendUint64(frame, uint64(d.Latest.UnixMicro()))
	}
	return frame
}

// readDoubts consumes the frame at the start of payload, if there is one.
func readDoubts(payload *bufio.Reader) (doubts []Doubt, err error) {
	order := binary.LittleEndian
	header, err := payload.Peek(frameHeaderBytes)
	if err != nil || order.Uint32(header) != frameMagic {
		return nil, err
	}
	size := order.Uint32(header[4:])
	if size > frameBytesMax || size%doubtBytes != 0 {
		return nil, errors.New("its list of uncertain times is malformed")
	}
	frame := make([]byte, frameHeaderBytes+size)
	if _, err := io.ReadFull(payload, frame); err != nil {
		return nil, err
	}
	at := func(field []byte) time.Time { return time.UnixMicro(int64(order.Uint64(field))).UTC() }
	for record := range slices.Chunk(frame[frameHeaderBytes:], doubtBytes) {
		doubts = append(doubts, Doubt{order.Uint64(record), at(record[8:]), at(record[16:])})
	}
	return doubts, nil
}
