package drain

import (
	"encoding/binary"

	"golang.org/x/net/http2"
)

const (
	frameHeaderBytes = 9
	// payloadBytesMax is the largest frame that grpc-go's server accepts.
	payloadBytesMax = 16 << 10
	streamIDMax     = 1<<31 - 1
)

// frameScanner finds the HTTP/2 frames in one direction of a connection. It does not validate them.
type frameScanner struct {
	skip    int    // bytes to ignore before the first frame
	header  []byte // of the current frame; shorter than frameHeaderBytes while it is incomplete
	frame   http2.FrameHeader
	left    int    // of the current frame's payload
	payload []byte // of the current frame, if it spans several calls of scan
}

// scan calls found for each frame that ends in p. The payload is nil for DATA and for an oversized frame, and valid
// only during the call.
func (s *frameScanner) scan(p []byte, found func(http2.FrameHeader, []byte)) {
	skipped := min(s.skip, len(p))
	s.skip, p = s.skip-skipped, p[skipped:]
	for len(p) > 0 {
		if len(s.header) < frameHeaderBytes {
			n := min(frameHeaderBytes-len(s.header), len(p))
			s.header, p = append(s.header, p[:n]...), p[n:]
			if len(s.header) < frameHeaderBytes {
				return
			}
			s.beginFrame()
		}
		n := min(s.left, len(p))
		piece := p[:n]
		s.left, p = s.left-n, p[n:]
		switch {
		case s.frame.Type == http2.FrameData || s.frame.Length > payloadBytesMax:
			piece = nil
		case s.left > 0 || s.payload != nil:
			s.payload = append(s.payload, piece...)
			piece = s.payload
		}
		if s.left == 0 {
			found(s.frame, piece)
			s.header, s.payload = s.header[:0], nil
		}
	}
}

func (s *frameScanner) beginFrame() {
	s.frame = http2.FrameHeader{
		Length: binary.BigEndian.Uint32(s.header) >> 8, Type: http2.FrameType(s.header[3]),
		Flags: http2.Flags(s.header[4]), StreamID: binary.BigEndian.Uint32(s.header[5:]) & streamIDMax,
	}
	s.left = int(s.frame.Length)
}

// headerFragment returns the payload of a HEADERS frame without its padding and priority, or nil if it is too short.
func headerFragment(h http2.FrameHeader, payload []byte) []byte {
	const priorityBytes = 5
	start, end := 0, len(payload)
	if h.Flags.Has(http2.FlagHeadersPadded) && end > 0 {
		start, end = 1, end-int(payload[0])
	}
	if h.Flags.Has(http2.FlagHeadersPriority) {
		start += priorityBytes
	}
	if start > end {
		return nil
	}
	return payload[start:end]
}
