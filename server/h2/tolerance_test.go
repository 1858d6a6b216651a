package h2_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"sluice/server/h2"
	"sluice/tests/testkit/longtest"
)

// generatedFrames returns a few frames and their description. Most are well-formed, but ignore the streams' states.
func generatedFrames(t *testing.T, random *rand.Rand) (frames []byte, description string) {
	var out bytes.Buffer
	r := &raw{Framer: http2.NewFramer(&out, nil), t: t}
	r.AllowIllegalWrites, r.enc = true, hpack.NewEncoder(&r.block)
	r.enc.SetMaxDynamicTableSizeLimit(0) // the final call does not depend on these frames
	number := func() uint32 { return []uint32{0, 1, 2, 16383, 1 << 16, 1 << 24, 1<<31 - 1, 1 << 31}[random.IntN(8)] }
	word := func(n uint32) []byte { return binary.BigEndian.AppendUint32(nil, n) }
	for range 1 + random.IntN(5) {
		stream, flags := []uint32{1, 1, 1, 3, 3, 5, 2, 0}[random.IntN(8)], http2.Flags(random.IntN(2))
		kind, payload := http2.FrameType(random.IntN(11)), []byte(nil)
		switch kind {
		case http2.FrameData:
			payload = hello()
		case http2.FrameHeaders, http2.FrameContinuation: // a lone CONTINUATION is too rarely accepted
			extra := [][]string{nil, nil, {"", "", "trailer", "x"}, {"Upper", "x"}, {":late", "x"}}[random.IntN(5)]
			kind, flags, payload = http2.FrameHeaders, flags|http2.FlagHeadersEndHeaders, r.fields("Echo", extra...)
		case http2.FramePriority:
			payload = append(word(number()), 0)
		case http2.FrameSettings:
			stream, flags = 0, 0
			payload = append([]byte{0, []byte{2, 3, 5, 8, 99}[random.IntN(5)]}, word(number())...)
		case http2.FramePing, http2.FrameGoAway:
			stream, flags, payload = 0, http2.FlagPingAck, make([]byte, 8)
		default:
			payload = word(number())
		}
		if random.IntN(20) == 0 {
			payload = payload[:random.IntN(len(payload))]
		}
		r.must(r.WriteRawFrame(kind, flags, stream, payload))
		description += fmt.Sprintf("%v(stream %d, flags %d, %.8x) ", kind, stream, flags, payload)
	}
	return out.Bytes(), description
}

// callAfter returns the outcome of a valid call that follows the frames.
func (s *served) callAfter(t *testing.T, frames []byte) string {
	const id = 101
	r := s.connect(t)
	defer func() { _ = r.conn.Close() }() // the server may have reset it
	var out bytes.Buffer
	call := http2.NewFramer(&out, nil)
	r.enc.SetMaxDynamicTableSizeLimit(0)
	r.must(call.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: r.fields("Echo"), EndHeaders: true}))
	r.must(call.WriteData(id, true, hello()))
	r.Framer = http2.NewFramer(new(bytes.Buffer), r.conn) // an acknowledgement could meet a closed connection
	r.write(append(frames, out.Bytes()...))
	return r.outcome(id)
}

func TestConnectionSurvivesWhateverItSurvivesOnGRPCGo(t *testing.T) {
	ours, theirs, accepted := native(t), reference(t), 0
	for seed := range uint64(longtest.Pick(500, 3000)) {
		frames, description := generatedFrames(t, rand.New(rand.NewPCG(seed, 0)))
		if theirs.callAfter(t, frames) != "status 0" {
			continue
		}
		accepted++
		if got := ours.callAfter(t, frames); got != "status 0" {
			t.Errorf("seed %d: %s after %s", seed, got, description)
		}
	}
	if accepted < 100 {
		t.Errorf("grpc-go has accepted only %d sequences", accepted)
	}
}

func TestServerReportsWhyItEndsAConnection(t *testing.T) {
	reasons := make(chan string, 1)
	r := native(t, func(c *h2.Config) {
		c.Ended = func(_ net.Addr, reason, detail string) { reasons <- reason + ": " + detail }
	}).connect(t)
	r.must(r.WriteRawFrame(http2.FramePing, 0, 1, make([]byte, 8)))
	if got := r.outcome(0); !strings.HasPrefix(got, "GOAWAY") {
		t.Fatal(got)
	}
	if got := <-reasons; got != "protocol: PING on a stream" {
		t.Errorf("the reason is %q", got)
	}
}
