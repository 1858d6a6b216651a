package h2

import (
	"encoding/binary"
	"time"

	"golang.org/x/net/http2"
)

const (
	// emptiesMax is how many frames in a row may carry nothing.
	emptiesMax = 10_000
	// settingsMax is how many settings a frame may have: each of a window's size touches all calls.
	settingsMax = 100
	// sendFrameMax bounds the frames that are sent to a peer that takes larger ones, so that calls take turns.
	sendFrameMax = 64 << 10
	// strikesMax is how many pings may come too early.
	strikesMax = 2
	// pingIdleTime is how often a client without calls may ping, as with grpc-go.
	pingIdleTime = 2 * time.Hour
)

// read reads from the socket. What the reader and others have left to be written is seen to first; and where too
// much of it waits, or too many calls run on that were given up, this waits until there is less.
func (c *conn) read(p []byte) (int, error) {
	c.mu.Lock()
	for (len(c.out) > outBytesMax || c.orphans > orphansMax) && !c.aborted {
		c.startWriter()
		c.written.Wait()
	}
	c.writeSoon()
	n, err := c.nc.Read(p)
	if n > 0 {
		c.heard()
		return n, nil
	}
	return 0, err
}

// header reads the header of the next frame.
func (c *conn) header() (frameHeader, error) {
	b, err := c.in.next(frameHeaderBytes)
	if err != nil {
		return frameHeader{}, err
	}
	h := parseFrameHeader(b)
	if h.length > frameBytesMax {
		return h, broken(http2.ErrCodeFrameSize, "frame too large")
	}
	return h, nil
}

func (c *conn) readFrame() error {
	h, err := c.header()
	if err != nil {
		return err
	}
	return c.frame(h)
}

// frame reads the payload of a frame and does what it says. An error ends the connection.
func (c *conn) frame(h frameHeader) error {
	if c.block.open && (h.kind != http2.FrameContinuation || h.stream != c.block.stream) {
		return broken(http2.ErrCodeProtocol, "a frame inside a header block")
	}
	if h.kind == http2.FrameData {
		return c.data(h)
	}
	p, err := c.in.next(h.length)
	if err != nil {
		return err
	}
	switch h.kind {
	case http2.FrameHeaders:
		return c.headers(h, p)
	case http2.FrameContinuation:
		return c.continuation(h, p)
	case http2.FrameSettings:
		return c.settings(h, p)
	case http2.FramePing:
		return c.ping(h, p)
	case http2.FrameWindowUpdate:
		return c.windowUpdate(h, p)
	case http2.FrameRSTStream:
		return c.reset(h, p)
	case http2.FramePriority:
		return c.priority(h)
	case http2.FrameGoAway:
		return c.goAway(h)
	}
	return c.empty() // PUSH_PROMISE and unknown frames are ignored
}

// empty counts a frame that carried nothing.
func (c *conn) empty() error {
	if c.empties++; c.empties > emptiesMax {
		return broken(http2.ErrCodeEnhanceYourCalm, "too many empty frames")
	}
	return nil
}

func (c *conn) priority(h frameHeader) error {
	if h.stream == 0 {
		return broken(http2.ErrCodeProtocol, "PRIORITY without a stream")
	}
	if h.length != 5 {
		return broken(http2.ErrCodeFrameSize, "PRIORITY frame size")
	}
	return c.empty()
}

func (c *conn) goAway(h frameHeader) error {
	if h.stream != 0 {
		return broken(http2.ErrCodeProtocol, "GOAWAY on a stream")
	}
	if h.length < 8 {
		return broken(http2.ErrCodeFrameSize, "GOAWAY frame size")
	}
	return c.empty() // the client's calls end, or its connection does
}

// settings takes the client's settings.
func (c *conn) settings(h frameHeader, p []byte) error {
	switch {
	case h.stream != 0:
		return broken(http2.ErrCodeProtocol, "SETTINGS on a stream")
	case h.flags.Has(http2.FlagSettingsAck) && h.length != 0, h.length%6 != 0:
		return broken(http2.ErrCodeFrameSize, "SETTINGS frame size")
	case h.length > 6*settingsMax:
		return broken(http2.ErrCodeEnhanceYourCalm, "too many settings")
	case h.flags.Has(http2.FlagSettingsAck):
		return c.empty()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.identify(p)
	for ; len(p) > 0; p = p[6:] {
		if err := c.setting(http2.SettingID(binary.BigEndian.Uint16(p)), binary.BigEndian.Uint32(p[2:])); err != nil {
			return err
		}
	}
	c.out = frameHeader{kind: http2.FrameSettings, flags: http2.FlagSettingsAck}.append(c.out)
	return nil
}

// setting takes one. mu is held.
func (c *conn) setting(id http2.SettingID, v uint32) error {
	switch id {
	case http2.SettingHeaderTableSize:
		c.enc.limit(v)
	case http2.SettingInitialWindowSize:
		if v > windowMax {
			return broken(http2.ErrCodeFlowControl, "SETTINGS_INITIAL_WINDOW_SIZE too large")
		}
		delta := int64(v) - c.initialWindow
		c.initialWindow = int64(v)
		for _, s := range c.streams {
			s.window = min(s.window+delta, windowMax)
			c.enqueue(s)
		}
	case http2.SettingMaxFrameSize:
		c.frameMax = int(min(max(v, frameBytesMax), sendFrameMax))
	case http2.SettingMaxHeaderListSize:
		c.headerMax = int64(v)
	}
	return nil
}

// ping answers a ping, and counts those that come earlier than the keepalive policy allows. Sending anything
// starts the count anew: what has come may be why the client pings, to measure the way.
func (c *conn) ping(h frameHeader, p []byte) error {
	if h.stream != 0 {
		return broken(http2.ErrCodeProtocol, "PING on a stream")
	}
	if h.length != 8 {
		return broken(http2.ErrCodeFrameSize, "PING frame size")
	}
	data := [8]byte(p)
	c.mu.Lock()
	if h.flags.Has(http2.FlagPingAck) {
		if data == drainPing() {
			c.lastCall()
		}
		due := c.ackDue
		c.ackDue = false
		c.mu.Unlock()
		if due { // a client that only watches may send nothing else
			return nil
		}
		return c.empty()
	}
	c.out = appendPing(c.out, http2.FlagPingAck, data)
	sent, calls := c.pinged, len(c.streams)
	c.pinged = false
	c.mu.Unlock()
	k, now := &c.srv.cfg.KeepAlive, time.Now()
	least := k.ClientMinTime
	if calls == 0 && !k.WithoutCalls {
		least = pingIdleTime
	}
	switch {
	case sent:
		c.strikes = 0
	case !c.lastPing.IsZero() && now.Sub(c.lastPing) < least:
		c.strikes++
	}
	c.lastPing = now
	if c.strikes > strikesMax {
		return broken(http2.ErrCodeEnhanceYourCalm, "too_many_pings")
	}
	return nil
}

// windowUpdate lets more be sent.
func (c *conn) windowUpdate(h frameHeader, p []byte) error {
	if h.length != 4 {
		return broken(http2.ErrCodeFrameSize, "WINDOW_UPDATE frame size")
	}
	n := int64(binary.BigEndian.Uint32(p) &^ (1 << 31))
	c.mu.Lock()
	defer c.mu.Unlock()
	if h.stream == 0 {
		if n == 0 {
			return broken(http2.ErrCodeProtocol, "WINDOW_UPDATE of 0")
		}
		c.window = min(c.window+n, windowMax)
		return nil
	}
	s := c.streams[h.stream]
	switch {
	case s == nil && c.idle(h.stream):
		return c.empty()
	case s == nil:
	case n == 0:
		c.resetStream(s, http2.ErrCodeProtocol, endCancelled)
	default:
		s.window = min(s.window+n, windowMax)
		c.enqueue(s)
	}
	return nil
}

// idle reports whether a stream was never opened. Like grpc-go, the server ignores its frames, although the RFC makes
// them an error: gRPC's C core resets calls that it has cancelled before sending their headers. mu is held.
func (c *conn) idle(stream uint32) bool {
	return stream%2 == 0 || stream > c.lastID && c.phase < leaving
}

// reset ends a call that its client has given up.
func (c *conn) reset(h frameHeader, p []byte) error {
	if h.stream == 0 {
		return broken(http2.ErrCodeProtocol, "RST_STREAM without a stream")
	}
	if h.length != 4 {
		return broken(http2.ErrCodeFrameSize, "RST_STREAM frame size")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.streams[h.stream]
	if s == nil && c.idle(h.stream) {
		return c.empty()
	}
	c.empties = 0
	if s != nil {
		c.retire(s, endCancelled)
		c.checkFinished()
	}
	return nil
}
