package peer

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/internal/iolock"
)

// kind is one of the two streams between two members, in each direction.
type kind int

const (
	messages kind = iota // all types of messages; the control lane
	app                  // MsgApp only, in a short form; the log lane
	kinds
)

// String is the stream's name in the path.
func (k kind) String() string { return [...]string{"message", "msgapp"}[k] }

var errStreamClosed = errors.New("peer: stream closed")

// chunkHead is the room for the size of an HTTP chunk: eight hex digits and the end of line.
const chunkHead = 10

// flatWrite is the size of one write where a write that timed out cannot be continued: TLS.
const flatWrite = 64 << 10

// stream is the sending half of a stream that a peer has dialled: the response of its request, which never
// ends. The lane of its kind writes to it; the log lane borrows the message stream while it has none of its own.
type stream struct {
	kind    kind
	conn    net.Conn      // fixed
	vectors bool          // fixed: conn writes several slices in one system call
	timeout time.Duration // fixed: of each write

	honoursTerms bool // fixed: the request had headerProposalTerm

	mu     iolock.Mutex // guards what follows, for the two lanes and close
	at     position
	out    gather
	bufs   net.Buffers
	closed bool
}

func newStream(k kind, conn net.Conn, timeout time.Duration) *stream {
	s := &stream{kind: k, conn: conn, timeout: timeout}
	_, s.vectors = conn.(syscall.Conn) // a socket, or a type that embeds one
	s.out.flat = !s.vectors
	return s
}

// close ends the stream; the peer dials anew.
func (s *stream) close() {
	s.conn.Close() // first: it ends a write that holds the mutex
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
}

// write sends messages as one chunk, or as several when they are large. began says whether any byte may have
// left; when it is false, none of msgs has.
func (s *stream) write(msgs []*raftpb.Message) (n int, began bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return 0, false, errStreamClosed
	}
	s.out.reset(chunkHead)
	size := 0
	for _, m := range msgs {
		if s.kind == app {
			s.out.app(&s.at, m)
		} else {
			s.out.message(m)
		}
		if size += messageBytes(m); size >= writeMax {
			k, err := s.flush()
			if n += k; err != nil {
				return n, true, err
			}
			size = 0
		}
	}
	k, err := s.flush()
	return n + k, true, err
}

// beat sends the link heartbeat, so that the peer sees that the connection lives.
func (s *stream) beat() (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return 0, errStreamClosed
	}
	s.out.reset(chunkHead)
	if s.kind == app {
		s.out.buf = append(s.out.buf, frameBeat)
	} else {
		s.out.uint64(2)
		s.out.buf = append(s.out.buf, 0x08, byte(raftpb.MsgHeartbeat))
	}
	return s.flush()
}

// flush writes what was gathered as one chunk.
func (s *stream) flush() (int, error) {
	size := s.out.len() - chunkHead
	if size == 0 {
		return 0, nil
	}
	const digits = "0123456789abcdef"
	head, start := s.out.buf[:chunkHead], 8
	for v := size; v > 0; v >>= 4 { // without leading zeros, which are a twentieth of a heartbeat's packet
		start--
		head[start] = digits[v&15]
	}
	head[8], head[9] = '\r', '\n'
	s.out.buf = append(s.out.buf, '\r', '\n')
	var err error
	if s.vectors && len(s.out.shared) > 0 {
		s.bufs = s.out.buffers(s.bufs[:0])
		s.bufs[0] = s.bufs[0][start:]
		rest := s.bufs
		err = s.writeVectors(&rest)
		clear(s.bufs)
	} else {
		err = s.writeFlat(s.out.buf[start:])
	}
	s.out.reset(chunkHead)
	return size, err
}

// writeVectors writes all of rest. A slow connection has s.timeout for each part that it takes.
func (s *stream) writeVectors(rest *net.Buffers) error {
	for {
		if err := s.conn.SetWriteDeadline(time.Now().Add(s.timeout)); err != nil {
			return err
		}
		n, err := rest.WriteTo(s.conn)
		if err == nil || n == 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
	}
}

func (s *stream) writeFlat(b []byte) error {
	for len(b) > 0 {
		part := b
		if !s.vectors {
			part = b[:min(len(b), flatWrite)]
		}
		if err := s.conn.SetWriteDeadline(time.Now().Add(s.timeout)); err != nil {
			return err
		}
		n, err := s.conn.Write(part)
		if err != nil && (n == 0 || !s.vectors || !errors.Is(err, os.ErrDeadlineExceeded)) {
			return err
		}
		b = b[n:]
	}
	return nil
}

// await reads until the connection ends. The peer has nothing more to say on it.
func (s *stream) await() error {
	var b [1]byte
	if err := s.conn.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	n, err := s.conn.Read(b[:])
	if n > 0 {
		return fmt.Errorf("peer: unexpected data on the %v stream", s.kind)
	}
	return err
}
