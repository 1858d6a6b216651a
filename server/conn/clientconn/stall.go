package clientconn

import "time"

// stallPieceBytes is how much a client must read within the limit of LimitStalls.
const stallPieceBytes = 64 << 10

// LimitStalls makes a write of any size fail once the client has paused for limit. It replaces the write deadline. A
// limit of 0 turns it off.
func (c *Conn) LimitStalls(limit time.Duration) { c.stallLimit.Store(int64(limit)) }

// write ignores errors in setting a deadline, because a closed connection also fails the write.
func (c *Conn) write(p []byte) (n int, err error) {
	c.noteOutput() // the write may never return
	defer func() { c.CountWritten(int64(n)) }()
	limit := time.Duration(c.stallLimit.Load())
	if limit == 0 {
		return c.Conn.Write(p)
	}
	for n < len(p) && err == nil {
		_ = c.SetWriteDeadline(time.Now().Add(limit))
		var written int
		written, err = c.Conn.Write(p[n:min(len(p), n+stallPieceBytes)])
		n += written
	}
	_ = c.SetWriteDeadline(time.Time{})
	return n, err
}
