package h2

import (
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/peer"
)

const (
	// recvWindow is what a client may send of one call before the handler has taken it, and recvWindowConn what it
	// may have on its way in all calls together. The latter holds no memory: it reopens as soon as data is read.
	recvWindow     = 256 << 10
	recvWindowConn = 16 << 20
	// headerBytesMax bounds a request's headers, as SETTINGS_MAX_HEADER_LIST_SIZE counts them.
	headerBytesMax = 1 << 20
	// outBytesMax is how much may wait to be written before the connection is not read any further.
	outBytesMax = 1 << 20
	// orphansMax is how many calls that their client has given up may still run before the connection is not
	// read any further. A client that opens and resets calls without end (CVE-2023-44487) waits here.
	orphansMax = 256
	// farewell is how long a connection that ends may take to say why.
	farewell = time.Second
	// drainPatience is how long a client may take to stop opening calls after it was told to go away.
	drainPatience = 5 * time.Second
)

// phase says how far the end of a connection has come.
type phase uint8

const (
	serving  phase = iota
	warned         // told to go away; its new calls are still served
	leaving        // told which call is the last; new ones are ignored
	finished       // nothing is left to do: as soon as all is written, the client is to close it
)

// conn is one connection: a goroutine that reads, and one that writes for as long as there is something to write.
type conn struct {
	srv    *Server
	nc     net.Conn
	plain  net.Conn // see Conn.Plain
	peer   peer.Peer
	web    http.Handler // see Conn.Web
	opened time.Time
	client string // see Diverter; set during the handshake

	// Owned by the reader.
	in       input
	decoder  *hpack.Decoder
	block    headerBlock
	lastPing time.Time
	strikes  int
	unacked  uint32 // bytes of data received, not yet given back to the connection's window
	empties  int    // frames in a row that carried nothing

	lastRead  atomic.Int64 // nanoseconds since opened: the reader sets it, the keepalive timer looks at it
	dataBytes atomic.Int64 // of all DATA frames: the reader adds, the request budget watches it
	account   account      // guarded by the request budget's mu

	mu       sync.Mutex // guards all below: the reader, handlers, the writer, timers
	streams  map[uint32]*stream
	lastID   uint32 // of the calls that were opened
	running  int    // unary handlers
	engaged  int    // streams whose handlers have messages that they have not yet asked beyond
	orphans  int    // handlers of calls that were given up
	phase    phase
	closed   bool // all calls have ended, no more begin
	aborted  bool // the socket is closed
	hushed   bool // all is written that will be
	recvLeft int  // of the connection's window, for the client

	cut bool // calls were cancelled without a status, so the client waits for the connection's end

	startedID uint32 // the latest call whose handler has started, or waits for the request budget

	window        int64 // for what is sent
	initialWindow int64 // of new calls, for what is sent
	frameMax      int   // the peer's
	headerMax     int64 // the peer's
	enc           encoder
	pinged        bool // something was sent since the client's last ping

	out     []byte    // frames that wait
	bursts  bool      // the last output was a large one
	ready   []*stream // with data and a window, in turn
	gone    int       // of ready: calls that are over
	writing bool      // a goroutine writes
	batch   batch     // owned by the goroutine that writes
	written sync.Cond // the reader waits for room, and at the end

	pingAt    time.Duration // since opened: when the keepalive ping was sent that has no answer; 0 without
	ackDue    bool          // a keepalive ping has not been acknowledged
	keepAlive *time.Timer
	leave     *time.Timer // the end of drainPatience, then of farewell
}

func newConn(s *Server, nc Conn) *conn {
	c := &conn{
		srv: s, nc: nc.Conn, plain: nc.Plain, peer: nc.Peer, web: nc.Web, opened: time.Now(),
		streams: make(map[uint32]*stream), window: windowDefault, initialWindow: windowDefault,
		recvLeft: recvWindowConn, frameMax: frameBytesMax, headerMax: math.MaxInt64,
	}
	c.in.read = c.read
	c.written.L = &c.mu
	c.decoder = hpack.NewDecoder(tableBytesDefault, c.block.add)
	c.decoder.SetMaxStringLength(headerBytesMax)
	c.announce()
	return c
}

// announce makes the server's preface. It stands in the output before anyone else can put something there.
func (c *conn) announce() {
	settings := []http2.Setting{
		{ID: http2.SettingInitialWindowSize, Val: recvWindow},
		{ID: http2.SettingMaxHeaderListSize, Val: headerBytesMax},
	}
	if n := c.srv.cfg.StreamsMax; n != math.MaxUint32 {
		settings = append(settings, http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: n})
	}
	c.out = appendSettings(c.out, settings...)
	c.out = appendWindowUpdate(c.out, 0, recvWindowConn-windowDefault)
}

// run serves the connection until it ends.
func (c *conn) run() {
	err := c.handshake()
	for err == nil {
		err = c.readFrame()
	}
	c.end(err)
}

// greet exchanges prefaces.
func (c *conn) greet() error {
	if d := c.srv.cfg.Handshake; d > 0 {
		if err := c.nc.SetDeadline(c.opened.Add(d)); err != nil {
			return err
		}
	}
	got, err := c.in.next(len(preface))
	if err != nil {
		return err
	}
	if string(got) != preface {
		return broken(http2.ErrCodeProtocol, "bogus greeting")
	}
	h, err := c.header()
	if err != nil {
		return err
	}
	if h.kind != http2.FrameSettings {
		return broken(http2.ErrCodeProtocol, "the first frame is not SETTINGS")
	}
	if err := c.frame(h); err != nil {
		return err
	}
	c.mu.Lock()
	c.keepAlive = time.AfterFunc(c.srv.cfg.KeepAlive.Interval, c.keep)
	c.mu.Unlock()
	return c.nc.SetDeadline(time.Time{})
}

// end closes the connection. One that has broken the protocol is told how.
func (c *conn) end(err error) {
	var breach *connError
	told := errors.As(err, &breach)
	c.mu.Lock()
	reset := len(c.streams) > 0 && errors.Is(err, syscall.ECONNRESET)
	if told {
		c.out = appendGoAway(c.out, c.lastID, breach.code, breach.text)
	}
	c.closed = true
	if c.keepAlive != nil {
		c.keepAlive.Stop()
	}
	if c.leave != nil {
		c.leave.Stop()
	}
	for _, s := range c.streams {
		c.retire(s, endCancelled)
	}
	c.mu.Unlock()
	c.in.free()
	if told {
		c.report("protocol", breach.text)
		c.sayFarewell()
	} else if reset && c.srv.cfg.Reset != nil {
		c.srv.cfg.Reset(c.nc.RemoteAddr())
	}
	c.abort()
}

// report passes on why the server ends the connection.
func (c *conn) report(reason, detail string) {
	if ended := c.srv.cfg.Ended; ended != nil {
		ended(c.nc.RemoteAddr(), reason, detail)
	}
}

// abort closes the socket, which ends whoever reads or writes it.
func (c *conn) abort() {
	c.mu.Lock()
	c.aborted = true
	c.written.Broadcast()
	c.mu.Unlock()
	c.nc.Close()
}

// sayFarewell writes what waits, and then reads until the client is gone too: a connection that is closed with
// bytes unread is reset, and the client may then never see what was written last.
func (c *conn) sayFarewell() {
	if c.nc.SetDeadline(time.Now().Add(farewell)) != nil {
		return
	}
	c.mu.Lock()
	for c.writing {
		c.written.Wait()
	}
	c.writing = true
	c.mu.Unlock()
	c.write(false)
	if half, ok := c.plain.(interface{ CloseWrite() error }); ok && half.CloseWrite() != nil {
		return
	}
	_, _ = io.Copy(io.Discard, c.nc)
}

// drain tells the client to go away: first with a warning, since calls may be on their way that it has opened
// before it hears of it, and when it has answered that, or not for drainPatience, with the last call's number.
func (c *conn) drain() {
	c.mu.Lock()
	if c.closed || c.phase != serving {
		c.mu.Unlock()
		return
	}
	c.phase = warned
	c.out = appendGoAway(c.out, windowMax, http2.ErrCodeNo, "graceful_stop")
	c.out = appendPing(c.out, 0, drainPing())
	c.leave = time.AfterFunc(drainPatience, func() {
		c.mu.Lock()
		c.lastCall()
		c.writeSoon()
	})
	c.writeSoon()
}

// hush ends the connection's output when a drained client has been told all, and has the connection closed after
// farewell if the client has not done so by then. Until then it is read: a socket that is closed answers what
// still comes, such as the windows that the client opens while it takes the last answer, with a reset, and what
// it had yet to deliver is lost. mu is held.
func (c *conn) hush() {
	c.hushed = true
	if c.leave != nil {
		c.leave.Stop()
	}
	c.leave = time.AfterFunc(farewell, c.abort)
	if half, ok := c.plain.(interface{ CloseWrite() error }); ok && half.CloseWrite() != nil {
		go c.abort()
	}
	if secure, ok := c.nc.(interface{ CloseWrite() error }); ok && c.plain == nil && c.cut {
		go func() { _ = secure.CloseWrite() }() // TLS writes an alert, and may wait
	}
}

// drainPing is what the ping behind the warning carries.
func drainPing() [8]byte { return [8]byte{'d', 'r', 'a', 'i', 'n', 'i', 'n', 'g'} }

// lastCall says which call is the last. mu is held.
func (c *conn) lastCall() {
	if c.closed || c.phase != warned {
		return
	}
	c.phase = leaving
	c.out = appendGoAway(c.out, c.lastID, http2.ErrCodeNo, "graceful_stop")
	c.checkFinished()
}

// checkFinished notes that a connection that is leaving has no call any more. mu is held.
func (c *conn) checkFinished() {
	if c.phase == leaving && len(c.streams) == 0 {
		c.phase = finished
	}
}

// keep runs when the client may have said nothing for the keepalive interval. It also runs in every interval while
// a ping is outstanding, because an early response makes the next ping due before the timeout.
func (c *conn) keep() {
	k := &c.srv.cfg.KeepAlive
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return
	}
	now, read := time.Since(c.opened), time.Duration(c.lastRead.Load())
	if c.pingAt > 0 && read < c.pingAt {
		if left := k.Timeout - (now - c.pingAt); left > 0 {
			c.keepAlive.Reset(min(k.Interval, left))
			c.mu.Unlock()
			return
		}
		c.mu.Unlock()
		c.report("keepalive", "the client did not respond to a ping")
		c.abort()
		return
	}
	c.pingAt = 0
	if left := k.Interval - (now - read); left > 0 {
		c.keepAlive.Reset(left)
		c.mu.Unlock()
		return
	}
	c.pingAt, c.ackDue = now, true
	c.out = appendPing(c.out, 0, [8]byte{})
	c.keepAlive.Reset(min(k.Interval, k.Timeout))
	c.writeSoon()
}

// heard notes that the client has said something.
func (c *conn) heard() { c.lastRead.Store(int64(time.Since(c.opened))) }
