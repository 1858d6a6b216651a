package h2_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/net/http2"

	"sluice/server/h2"
)

// outcome reads until the server has shown what it makes of a breach, or has answered the call.
func (r *raw) outcome(id uint32) string {
	r.t.Helper()
	for {
		switch f := r.next().(type) {
		case nil:
			return "closed"
		case *http2.GoAwayFrame:
			return fmt.Sprintf("GOAWAY %v", f.ErrCode)
		case *http2.RSTStreamFrame:
			if f.StreamID == id || id == 0 {
				return fmt.Sprintf("RST %v", f.ErrCode)
			}
		case *http2.HeadersFrame:
			fields := r.decode(f)
			if f.StreamID != id || !f.StreamEnded() {
				continue
			}
			for _, h := range fields {
				if h.Name == "grpc-status" {
					return "status " + h.Value
				}
			}
		case *http2.PingFrame:
			return fmt.Sprintf("pong %q", f.Data[:])
		}
	}
}

func limited(streams uint32) func(*h2.Config) { return func(c *h2.Config) { c.StreamsMax = streams } }

// A connection begins with the preface and SETTINGS.
func TestRulesOfTheBeginning(t *testing.T) {
	s := native(t)
	for _, c := range []struct{ rule, says, want string }{
		{"3.4 another preface", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\r", "GOAWAY PROTOCOL_ERROR"},
		{"3.4 HTTP/1.1", "GET / HTTP/1.1\r\nHost: h\r\nA: b\r\n\r\n", "GOAWAY PROTOCOL_ERROR"},
		{"3.4 a PING before SETTINGS", http2.ClientPreface + "\x00\x00\x08\x06\x00\x00\x00\x00\x00abcdefgh",
			"GOAWAY PROTOCOL_ERROR"},
	} {
		r := s.silent(t)
		r.write([]byte(c.says))
		if got := r.outcome(0); got != c.want {
			t.Errorf("%s: %s, want %s", c.rule, got, c.want)
		}
		if f := r.next(); f != nil {
			t.Errorf("%s: then %v, want the end", c.rule, f)
		}
	}
}

// The rules of RFC 9113, by section, and what breaking each costs.
func TestRulesOfFrames(t *testing.T) {
	const (
		connection = http2.FrameType(0xfa) // of no meaning
		ok         = "status 0"
	)
	frame := func(r *raw, kind http2.FrameType, flags http2.Flags, id uint32, p ...byte) {
		r.t.Helper()
		r.must(r.WriteRawFrame(kind, flags, id, p))
	}
	echo := func(r *raw, id uint32) {
		r.t.Helper()
		r.open(id, "Echo", false)
		r.must(r.WriteData(id, true, hello()))
	}
	for _, c := range []struct {
		rule string
		id   uint32 // the call to look at
		send func(*raw)
		want string
	}{
		{"4.1 unknown frames are ignored", 1, func(r *raw) {
			frame(r, connection, 0xff, 0, 1, 2, 3)
			frame(r, connection, 0xff, 7, 1, 2, 3)
			echo(r, 1)
		}, ok},
		{"4.1 the reserved bit is ignored", 1, func(r *raw) {
			r.open(1, "Echo", false)
			frame(r, http2.FrameData, http2.FlagDataEndStream, 1|1<<31, hello()...)
		}, ok},
		{"4.2 a frame above SETTINGS_MAX_FRAME_SIZE", 1, func(r *raw) {
			r.open(1, "Echo", false)
			frame(r, http2.FrameData, 0, 1, make([]byte, 16385)...)
		}, "GOAWAY FRAME_SIZE_ERROR"},
		{"4.2 a frame of SETTINGS_MAX_FRAME_SIZE", 1, func(r *raw) {
			r.open(1, "Echo", false)
			m := append([]byte{0x0a, 0xf8, 0x7f}, make([]byte, 16384-8)...)
			r.must(r.WriteData(1, true, envelope(0, m)))
		}, ok},
		{"4.3 a header block that cannot be decoded", 1, func(r *raw) {
			frame(r, http2.FrameHeaders, http2.FlagHeadersEndHeaders, 1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff)
		}, "GOAWAY COMPRESSION_ERROR"},
		{"4.3 a header block that ends inside a field", 1, func(r *raw) {
			frame(r, http2.FrameHeaders, http2.FlagHeadersEndHeaders, 1, 0x40, 0x05, 'a')
		}, "GOAWAY COMPRESSION_ERROR"},
		{"4.3 a frame inside a header block", 1, func(r *raw) {
			frame(r, http2.FrameHeaders, 0, 1, r.fields("Echo")...)
			frame(r, http2.FramePriority, 0, 1, 0, 0, 0, 0, 0)
		}, "GOAWAY PROTOCOL_ERROR"},
		{"4.3 another stream's CONTINUATION inside a header block", 1, func(r *raw) {
			frame(r, http2.FrameHeaders, 0, 1, r.fields("Echo")...)
			frame(r, http2.FrameContinuation, http2.FlagContinuationEndHeaders, 3)
		}, "GOAWAY PROTOCOL_ERROR"},
		{"4.3 a header block in three frames", 1, func(r *raw) {
			b := r.fields("Echo")
			frame(r, http2.FrameHeaders, 0, 1, b[:3]...)
			frame(r, http2.FrameContinuation, 0, 1, b[3:20]...)
			frame(r, http2.FrameContinuation, http2.FlagContinuationEndHeaders, 1, b[20:]...)
			r.must(r.WriteData(1, true, hello()))
		}, ok},
		{"5.1 frames on an idle stream are ignored", 3, func(r *raw) {
			r.must(r.WriteData(1, true, hello()))
			r.must(r.WriteRSTStream(1, http2.ErrCodeCancel))
			r.must(r.WriteWindowUpdate(1, 1))
			echo(r, 3)
		}, ok},
		{"5.1 DATA on a half-closed stream", 1, func(r *raw) {
			r.open(1, "Hold", true)
			r.must(r.WriteData(1, false, hello()))
		}, "RST STREAM_CLOSED"},
		{"5.1 HEADERS on a half-closed stream", 1, func(r *raw) {
			r.open(1, "Hold", true)
			r.open(1, "Hold", true)
		}, "RST STREAM_CLOSED"},
		{"5.1 HEADERS on a closed stream", 1, func(r *raw) {
			r.open(1, "Hold", false)
			r.must(r.WriteRSTStream(1, http2.ErrCodeCancel))
			r.open(1, "Echo", false)
		}, "GOAWAY STREAM_CLOSED"},
		{"5.1 frames that come late for a closed stream are ignored", 3, func(r *raw) {
			r.open(1, "Hold", false)
			r.must(r.WriteRSTStream(1, http2.ErrCodeCancel))
			r.must(r.WriteData(1, false, hello()))
			r.must(r.WriteWindowUpdate(1, 1))
			r.must(r.WriteRSTStream(1, http2.ErrCodeCancel))
			echo(r, 3)
		}, ok},
		{"5.1 trailers that come late for a closed stream are ignored", 3, func(r *raw) {
			r.open(1, "Echo", false)
			r.must(r.WriteData(1, false, hello()))
			r.outcome(1)
			r.open(1, "", true, "", "", "late", "yes")
			echo(r, 3)
		}, ok},
		{"5.1.1 an even stream number", 2, func(r *raw) { echo(r, 2) }, "GOAWAY PROTOCOL_ERROR"},
		{"5.1.1 a stream number that falls", 3, func(r *raw) {
			r.open(5, "Hold", false)
			r.open(3, "Echo", false)
		}, "GOAWAY STREAM_CLOSED"},
		{"5.1.2 a call above the limit", 7, func(r *raw) {
			r.open(1, "Hold", false)
			r.open(3, "Hold", false)
			r.open(5, "Hold", false)
			r.open(7, "Hold", false)
		}, "RST REFUSED_STREAM"},
		{"6.5 a SETTINGS frame with hundreds of settings", 0, func(r *raw) {
			r.must(r.WriteSettings(make([]http2.Setting, 300)...))
		}, "GOAWAY ENHANCE_YOUR_CALM"},
		{"6.1 DATA on stream 0", 0, func(r *raw) { frame(r, http2.FrameData, 0, 0, 1) }, "GOAWAY PROTOCOL_ERROR"},
		{"6.1 padding longer than its frame", 1, func(r *raw) {
			r.open(1, "Echo", false)
			frame(r, http2.FrameData, http2.FlagDataPadded, 1, 5, 0, 0, 0, 0)
		}, "GOAWAY PROTOCOL_ERROR"},
		{"6.1 padding without its length", 1, func(r *raw) {
			r.open(1, "Echo", false)
			frame(r, http2.FrameData, http2.FlagDataPadded, 1)
		}, "GOAWAY FRAME_SIZE_ERROR"},
		{"6.1 padded data", 1, func(r *raw) {
			r.open(1, "Echo", false)
			r.must(r.WriteDataPadded(1, false, hello()[:7], make([]byte, 255)))
			r.must(r.WriteDataPadded(1, true, hello()[7:], nil))
		}, ok},
		{"6.2 HEADERS on stream 0", 0, func(r *raw) {
			frame(r, http2.FrameHeaders, http2.FlagHeadersEndHeaders, 0, r.fields("Echo")...)
		}, "GOAWAY PROTOCOL_ERROR"},
		{"6.2 headers' padding longer than its frame", 1, func(r *raw) {
			frame(r, http2.FrameHeaders, http2.FlagHeadersEndHeaders|http2.FlagHeadersPadded, 1, 200, 0x82)
		}, "GOAWAY PROTOCOL_ERROR"},
		{"6.2 headers without their padding's length", 1, func(r *raw) {
			frame(r, http2.FrameHeaders, http2.FlagHeadersEndHeaders|http2.FlagHeadersPadded, 1)
		}, "GOAWAY FRAME_SIZE_ERROR"},
		{"6.2 headers without their priority", 1, func(r *raw) {
			frame(r, http2.FrameHeaders, http2.FlagHeadersEndHeaders|http2.FlagHeadersPriority, 1, 0, 0, 0)
		}, "GOAWAY FRAME_SIZE_ERROR"},
		{"6.2 headers with padding and priority", 1, func(r *raw) {
			r.must(r.WriteHeaders(http2.HeadersFrameParam{
				StreamID: 1, BlockFragment: r.fields("Echo"), EndHeaders: true, PadLength: 9,
				Priority: http2.PriorityParam{Weight: 3},
			}))
			r.must(r.WriteData(1, true, hello()))
		}, ok},
		{"6.3 PRIORITY is ignored", 1, func(r *raw) {
			frame(r, http2.FramePriority, 0, 9, 0, 0, 0, 0, 0)
			echo(r, 1)
		}, ok},
		{"6.3 PRIORITY on stream 0", 0, func(r *raw) { frame(r, http2.FramePriority, 0, 0, 0, 0, 0, 0, 0) },
			"GOAWAY PROTOCOL_ERROR"},
		{"6.3 PRIORITY of another size", 0, func(r *raw) { frame(r, http2.FramePriority, 0, 1, 0) },
			"GOAWAY FRAME_SIZE_ERROR"},
		{"6.4 RST_STREAM on stream 0", 0, func(r *raw) { frame(r, http2.FrameRSTStream, 0, 0, 0, 0, 0, 0) },
			"GOAWAY PROTOCOL_ERROR"},
		{"6.4 RST_STREAM of another size", 0, func(r *raw) { frame(r, http2.FrameRSTStream, 0, 1, 0, 0, 0) },
			"GOAWAY FRAME_SIZE_ERROR"},
		{"6.5 SETTINGS on a stream", 0, func(r *raw) { frame(r, http2.FrameSettings, 0, 1) }, "GOAWAY PROTOCOL_ERROR"},
		{"6.5 SETTINGS of another size", 0, func(r *raw) { frame(r, http2.FrameSettings, 0, 0, 0, 0, 0) },
			"GOAWAY FRAME_SIZE_ERROR"},
		{"6.5 an acknowledgement with settings", 0, func(r *raw) {
			frame(r, http2.FrameSettings, http2.FlagSettingsAck, 0, 0, 0, 0, 0, 0, 0)
		}, "GOAWAY FRAME_SIZE_ERROR"},
		{"6.5.2 SETTINGS_INITIAL_WINDOW_SIZE", 0, func(r *raw) {
			r.must(r.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 31}))
		}, "GOAWAY FLOW_CONTROL_ERROR"},
		{"6.5.2 invalid values that grpc-go does not read", 1, func(r *raw) {
			r.must(r.WriteSettings(http2.Setting{ID: http2.SettingEnablePush, Val: 2}))
			r.must(r.WriteSettings(http2.Setting{ID: http2.SettingMaxFrameSize, Val: 1 << 24}))
			r.must(r.WriteSettings(http2.Setting{ID: http2.SettingMaxFrameSize, Val: 0}))
			echo(r, 1)
		}, ok},
		{"6.5.2 an unknown setting is ignored", 1, func(r *raw) {
			r.must(r.WriteSettings(http2.Setting{ID: 0x99, Val: 1}))
			echo(r, 1)
		}, ok},
		{"6.6 PUSH_PROMISE is ignored", 1, func(r *raw) {
			frame(r, http2.FramePushPromise, 4, 1, 0, 0, 0, 2)
			echo(r, 1)
		}, ok},
		{"6.7 PING", 0, func(r *raw) { r.must(r.WritePing(false, [8]byte{'p', 'i', 'n', 'g'})) },
			`pong "ping\x00\x00\x00\x00"`},
		{"6.7 PING on a stream", 0, func(r *raw) { frame(r, http2.FramePing, 0, 1, make([]byte, 8)...) },
			"GOAWAY PROTOCOL_ERROR"},
		{"6.7 PING of another size", 0, func(r *raw) { frame(r, http2.FramePing, 0, 0, make([]byte, 7)...) },
			"GOAWAY FRAME_SIZE_ERROR"},
		{"6.8 GOAWAY on a stream", 0, func(r *raw) { frame(r, http2.FrameGoAway, 0, 1, make([]byte, 8)...) },
			"GOAWAY PROTOCOL_ERROR"},
		{"6.8 GOAWAY of another size", 0, func(r *raw) { frame(r, http2.FrameGoAway, 0, 0, make([]byte, 7)...) },
			"GOAWAY FRAME_SIZE_ERROR"},
		{"6.8 calls go on after the client's GOAWAY", 1, func(r *raw) {
			r.open(1, "Echo", false)
			r.must(r.WriteGoAway(0, http2.ErrCodeNo, nil))
			r.must(r.WriteData(1, true, hello()))
		}, ok},
		{"6.9 WINDOW_UPDATE of 0 for the connection", 0, func(r *raw) {
			frame(r, http2.FrameWindowUpdate, 0, 0, 0, 0, 0, 0)
		}, "GOAWAY PROTOCOL_ERROR"},
		{"6.9 WINDOW_UPDATE of 0 for a stream", 1, func(r *raw) {
			r.open(1, "Hold", false)
			frame(r, http2.FrameWindowUpdate, 0, 1, 0, 0, 0, 0)
		}, "RST PROTOCOL_ERROR"},
		{"6.9 WINDOW_UPDATE of another size", 0, func(r *raw) { frame(r, http2.FrameWindowUpdate, 0, 0, 0, 0, 1) },
			"GOAWAY FRAME_SIZE_ERROR"},
		{"6.9.1 windows stop at their maximum", 1, func(r *raw) {
			r.open(1, "Echo", false)
			r.must(r.WriteWindowUpdate(0, 1<<31-1))
			r.must(r.WriteWindowUpdate(1, 1<<31-1))
			r.must(r.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1<<31 - 1}))
			r.must(r.WriteData(1, true, hello()))
		}, ok},
		{"6.9.1 more data than the stream's window", 1, func(r *raw) {
			r.open(1, "Hold", false)
			for range 22 { // nobody takes it
				r.must(r.WriteData(1, false, envelope(0, make([]byte, 16000))))
			}
		}, "RST FLOW_CONTROL_ERROR"},
		{"6.10 CONTINUATION without HEADERS", 1, func(r *raw) {
			frame(r, http2.FrameContinuation, http2.FlagContinuationEndHeaders, 1)
		}, "GOAWAY PROTOCOL_ERROR"},
		{"6.10 CONTINUATION without end (CVE-2023-45288)", 1, func(r *raw) {
			frame(r, http2.FrameHeaders, 0, 1, r.fields("Echo")...)
			for range 200 {
				frame(r, http2.FrameContinuation, 0, 1)
			}
		}, "GOAWAY ENHANCE_YOUR_CALM"},
		{"8.1 a request that ends with trailers", 1, func(r *raw) {
			r.open(1, "Echo", false)
			r.must(r.WriteData(1, false, hello()[:8]))
			r.must(r.WriteData(1, false, hello()[8:]))
			r.open(1, "", true, "", "", "x-checksum", "1")
		}, ok},
		{"8.1 trailers that do not end the request", 1, func(r *raw) {
			r.open(1, "Echo", false)
			r.open(1, "", false, "", "", "x-checksum", "1")
		}, "RST PROTOCOL_ERROR"},
		{"8.1.1 content-length above the data", 1, func(r *raw) {
			r.open(1, "Echo", false, "content-length", "13")
			r.must(r.WriteData(1, true, hello()))
		}, "RST PROTOCOL_ERROR"},
		{"8.1.1 content-length below the data", 1, func(r *raw) {
			r.open(1, "Echo", false, "content-length", "11")
			r.must(r.WriteData(1, true, hello()))
		}, "RST PROTOCOL_ERROR"},
		{"8.1.1 content-length of the data", 1, func(r *raw) {
			r.open(1, "Echo", false, "content-length", "12")
			r.must(r.WriteData(1, true, hello()))
		}, ok},
		{"8.2.1 capitals in a name", 1, func(r *raw) { r.open(1, "Echo", false, "X-Big", "1") }, "RST PROTOCOL_ERROR"},
		{"8.2.1 a space in a name", 1, func(r *raw) { r.open(1, "Echo", false, "x big", "1") }, "RST PROTOCOL_ERROR"},
		{"8.2.1 a line feed in a value", 1, func(r *raw) { r.open(1, "Echo", false, "x", "a\nb") }, "RST PROTOCOL_ERROR"},
		{"8.2.2 connection", 1, func(r *raw) { r.open(1, "Echo", false, "connection", "close") }, "RST PROTOCOL_ERROR"},
		{"8.2.2 transfer-encoding", 1, func(r *raw) { r.open(1, "Echo", false, "transfer-encoding", "chunked") },
			"RST PROTOCOL_ERROR"},
		{"8.2.2 te", 1, func(r *raw) { r.open(1, "Echo", false, "te", "gzip") }, "RST PROTOCOL_ERROR"},
		{"8.3 a pseudo-header behind others", 1, func(r *raw) {
			r.open(1, "", false, "", "", ":method", "POST", ":scheme", "http", "a", "b", ":path", "/x")
		}, "RST PROTOCOL_ERROR"},
		{"8.3 an unknown pseudo-header", 1, func(r *raw) {
			r.open(1, "", false, "", "", ":method", "POST", ":scheme", "http", ":path", "/x", ":status", "200")
		}, "RST PROTOCOL_ERROR"},
		{"8.3.1 no :method", 1, func(r *raw) { r.open(1, "", false, "", "", ":scheme", "http", ":path", "/x") },
			"RST PROTOCOL_ERROR"},
		{"8.3.1 no :path", 1, func(r *raw) { r.open(1, "", false, "", "", ":scheme", "http", ":method", "POST") },
			"RST PROTOCOL_ERROR"},
		{"8.3.1 two :paths", 1, func(r *raw) {
			r.open(1, "", false, "", "", ":method", "POST", ":scheme", "http", ":path", "/x", ":path", "/x")
		}, "RST PROTOCOL_ERROR"},
		{"10.5 empty frames without end", 1, func(r *raw) {
			r.open(1, "Hold", false)
			var out bytes.Buffer
			fr := http2.NewFramer(&out, nil)
			for range 10_001 {
				r.must(fr.WriteData(1, false, nil))
			}
			r.write(out.Bytes())
		}, "GOAWAY ENHANCE_YOUR_CALM"},
		{"10.5.1 a header list above the limit", 1, func(r *raw) {
			b := r.fields("Echo", "big", strings.Repeat("x", 2000))
			b = append(b, bytes.Repeat([]byte{0xbe}, 600)...) // the last field again and again
			frame(r, http2.FrameHeaders, http2.FlagHeadersEndHeaders, 1, b...)
		}, "RST FRAME_SIZE_ERROR"},
	} {
		t.Run(c.rule, func(t *testing.T) {
			t.Parallel()
			s := native(t, limited(3))
			r := s.connect(t)
			c.send(r)
			if got := r.outcome(c.id); got != c.want {
				t.Errorf("%s, want %s", got, c.want)
			}
		})
	}
}
