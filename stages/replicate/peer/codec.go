package peer

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

const (
	frameBytesMax = 512 << 20 // of one message or one frame of the msgapp stream
	entriesMax    = wire.MessageEntriesMax
	shareMin      = 4 << 10 // bytes of an entry from which it is written from where it lies
	readStep      = 1 << 20 // a frame's length is a claim: room is made as its bytes arrive
)

// Frames of the msgapp stream.
const (
	frameBeat    = 0 // link heartbeat
	frameEntries = 1 // entries that follow the last frame's, in the same term
	frameMessage = 2 // a whole message
)

var errFrame = errors.New("peer: malformed frame")

// gather is what one write sends: bytes of its own, and between them slices that belong to entries.
type gather struct {
	buf    []byte
	shared []share
	flat   bool // copy everything: the connection cannot write several slices at once
}

// share stands behind buf[:at].
type share struct {
	at   int
	data []byte
}

func (g *gather) reset(head int) {
	if cap(g.buf) > 4*readStep {
		g.buf = nil // one large message must not be paid for ever after
	}
	g.buf = append(g.buf[:0], make([]byte, head)...)
	clear(g.shared)
	g.shared = g.shared[:0]
}

// len is the number of bytes gathered.
func (g *gather) len() int {
	n := len(g.buf)
	for i := range g.shared {
		n += len(g.shared[i].data)
	}
	return n
}

// data adds the bytes of an entry: they leave as they lie in the log, for every peer and the disk alike.
func (g *gather) data(b []byte) {
	if g.flat || len(b) < shareMin {
		g.buf = append(g.buf, b...)
		return
	}
	g.shared = append(g.shared, share{len(g.buf), b})
}

func (g *gather) uint64(v uint64) { g.buf = binary.BigEndian.AppendUint64(g.buf, v) }

func (g *gather) message(m *raftpb.Message) {
	g.uint64(uint64(wire.MessageSize(m)))
	g.buf = wire.AppendMessageHead(g.buf, m)
	for _, e := range m.Entries {
		g.buf = wire.AppendMessageEntryHead(g.buf, e)
		g.data(e.Data)
	}
	g.buf = wire.AppendMessageTail(g.buf, m)
}

// buffers appends all slices in order to dst.
func (g *gather) buffers(dst net.Buffers) net.Buffers {
	at := 0
	for i := range g.shared {
		s := &g.shared[i]
		if s.at > at {
			dst = append(dst, g.buf[at:s.at])
		}
		dst, at = append(dst, s.data), s.at
	}
	return append(dst, g.buf[at:])
}

// position is what both ends of a msgapp stream remember of its last frame: 0, 0 when it begins.
type position struct{ term, index uint64 }

// app adds one MsgApp, in the short form when it continues the last frame.
func (g *gather) app(p *position, m *raftpb.Message) {
	if p.index == m.GetIndex() && p.term == m.GetLogTerm() && m.GetLogTerm() == m.GetTerm() {
		g.buf = append(g.buf, frameEntries)
		g.uint64(uint64(len(m.Entries)))
		for _, e := range m.Entries {
			g.uint64(uint64(wire.EntrySize(e)))
			g.buf = wire.AppendEntryHead(g.buf, e)
			g.data(e.Data)
		}
		g.uint64(m.GetCommit())
		p.index += uint64(len(m.Entries))
		return
	}
	g.buf = append(g.buf, frameMessage)
	g.message(m)
	p.follow(m)
}

// follow takes a whole message's end as the position.
func (p *position) follow(m *raftpb.Message) {
	p.term, p.index = m.GetTerm(), m.GetIndex()
	if n := len(m.GetEntries()); n > 0 {
		p.index = m.GetEntries()[n-1].GetIndex()
	}
}

// decoder reads the messages of one stream.
type decoder struct {
	r        *bufio.Reader
	kind     kind
	from, to uint64 // the peer and this member
	at       position
	head     [8]byte
}

// next waits for one message and returns it with the bytes that it took. A link heartbeat is nil.
func (d *decoder) next() (*raftpb.Message, int, error) {
	if d.kind == messages {
		return d.message()
	}
	typ, err := d.r.ReadByte()
	if err != nil {
		return nil, 0, err
	}
	switch typ {
	case frameBeat:
		return nil, 1, nil
	case frameEntries:
		return d.entries()
	case frameMessage:
		m, n, err := d.message()
		if err != nil {
			return nil, 0, err
		}
		if m != nil {
			d.at.follow(m)
		}
		return m, 1 + n, nil
	}
	return nil, 0, fmt.Errorf("%w: type %d", errFrame, typ)
}

// complete says whether a whole frame stands in b, so that next would not wait for it.
func (d *decoder) complete(b []byte) bool {
	if d.kind == app {
		switch {
		case len(b) == 0:
			return false
		case b[0] == frameEntries:
			return completeEntries(b[1:])
		case b[0] != frameMessage:
			return true
		}
		b = b[1:]
	}
	return len(b) >= 8 && binary.BigEndian.Uint64(b) <= uint64(len(b)-8)
}

func completeEntries(b []byte) bool {
	if len(b) < 16 {
		return false
	}
	n := binary.BigEndian.Uint64(b)
	b = b[8:]
	for ; n > 0; n-- {
		if len(b) < 8 || binary.BigEndian.Uint64(b) > uint64(len(b)-8) {
			return false
		}
		b = b[8+binary.BigEndian.Uint64(b):]
	}
	return len(b) >= 8
}

func (d *decoder) uint64() (uint64, error) {
	if _, err := io.ReadFull(d.r, d.head[:]); err != nil {
		return 0, noEOF(err)
	}
	return binary.BigEndian.Uint64(d.head[:]), nil
}

// noEOF is err inside a frame, where the end of the stream is not the end of the stream.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (d *decoder) message() (*raftpb.Message, int, error) {
	if _, err := io.ReadFull(d.r, d.head[:]); err != nil {
		return nil, 0, err // an end between two messages is one
	}
	n := binary.BigEndian.Uint64(d.head[:])
	if n > frameBytesMax {
		return nil, 0, fmt.Errorf("%w: message has %d bytes, limit is %d", errFrame, n, frameBytesMax)
	}
	b, err := readBlock(d.r, int(n))
	if err != nil {
		return nil, 0, err
	}
	m, err := wire.DecodeMessage(b)
	if err != nil {
		return nil, 0, err
	}
	if m.GetType() == raftpb.MsgHeartbeat && m.GetFrom() == 0 && m.GetTo() == 0 {
		return nil, 8 + int(n), nil // a link heartbeat
	}
	if d.kind == app && m.GetType() != raftpb.MsgApp {
		return nil, 0, fmt.Errorf("%w: %v on the msgapp stream", errFrame, m.GetType())
	}
	return m, 8 + int(n), nil
}

// entries reads the short form. All its entries lie in as few blocks as can be told in advance: what has
// arrived already, or one entry.
func (d *decoder) entries() (*raftpb.Message, int, error) {
	n, err := d.uint64()
	if err != nil {
		return nil, 0, err
	}
	if n > entriesMax {
		return nil, 0, fmt.Errorf("%w: %d entries, limit is %d", errFrame, n, entriesMax)
	}
	var es wire.Entries
	var block []byte
	total := 0
	for left := int(n); left > 0; left-- {
		size, err := d.uint64()
		if err != nil {
			return nil, 0, err
		}
		if size > frameBytesMax || total+int(size) > frameBytesMax {
			return nil, 0, fmt.Errorf("%w: more than %d bytes of entries", errFrame, frameBytesMax)
		}
		total += int(size)
		var b []byte
		b, block, err = d.entry(int(size), left, block)
		if err != nil {
			return nil, 0, err
		}
		if len(es.Entries) == 0 {
			es.Grow(min(left, 64))
		}
		if err := es.Decode(b); err != nil {
			return nil, 0, err
		}
	}
	commit, err := d.uint64()
	if err != nil {
		return nil, 0, err
	}
	m := wire.NewApp(d.from, d.to, d.at.term, d.at.index, commit, es.Entries)
	d.at.index += n
	return m, 1 + 8 + int(n)*8 + total + 8, nil
}

// entry reads size bytes into block, or into a new one. left entries are to come, this one included.
func (d *decoder) entry(size, left int, block []byte) (b, rest []byte, err error) {
	if size > len(block) {
		arrived := d.r.Buffered()
		if size > arrived || left == 1 {
			b, err = readBlock(d.r, size)
			return b, block, err
		}
		block = make([]byte, max(size, min(arrived-8*left, size*left))) // about as much as the others here take
	}
	b = block[:size:size]
	_, err = io.ReadFull(d.r, b)
	return b, block[size:], noEOF(err)
}

// readBlock reads n bytes into a buffer of their own.
func readBlock(r io.Reader, n int) ([]byte, error) {
	b := make([]byte, min(n, readStep))
	read := 0
	for {
		k, err := io.ReadFull(r, b[read:])
		read += k
		if err != nil {
			return nil, noEOF(err)
		}
		if read == n {
			return b, nil
		}
		grown := make([]byte, min(n, 2*len(b)))
		copy(grown, b)
		b = grown
	}
}
