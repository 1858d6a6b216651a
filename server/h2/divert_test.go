package h2_test

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"

	"sluice/server/h2"
)

// marked diverts the calls that have the header "divert".
type marked struct{ closed atomic.Bool }

func (*marked) Active() bool        { return true }
func (m *marked) Admit(string) bool { return !m.closed.Load() }

func (*marked) Divert(ctx context.Context, _, _ string, _ []byte) string {
	reason, _ := h2.Incoming(ctx, "divert")
	return reason
}

func TestConnectionThatIsNotAdmittedGetsNoPreface(t *testing.T) {
	var diverter marked
	diverter.closed.Store(true)
	r := native(t, func(c *h2.Config) { c.Diverter = &diverter }).silent(t)
	r.write([]byte(http2.ClientPreface))
	r.must(r.WriteSettings())
	if f, err := r.ReadFrame(); err == nil {
		t.Errorf("the server sent %v", f)
	}
}

// Clients repeat every call after the last one of a GOAWAY, so none of those may have started, whatever the order in
// which the calls' messages arrive.
func TestGoAwayNeverDisownsACallThatHasStarted(t *testing.T) {
	const calls = 6
	var started sync.Map // "seed/stream"
	note := func(ctx context.Context) {
		name, _ := h2.Incoming(ctx, "name")
		started.Store(name, true)
	}
	s := native(t, func(c *h2.Config) {
		c.Diverter = new(marked)
		c.Unary = func(ctx context.Context, r any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			note(ctx)
			return next(ctx, r)
		}
		c.Stream = func(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
			note(ss.Context())
			return next(srv, ss)
		}
	})
	goAways := 0
	for seed := range uint64(200) {
		name := func(id uint32) string { return strconv.Itoa(int(seed)) + "/" + strconv.Itoa(int(id)) }
		r := s.connect(t)
		sendInterleaved(r, rand.New(rand.NewPCG(seed, 0)), calls, name)
		last, diverted := awaitOutcomes(r, calls)
		if diverted {
			goAways++
		}
		for id := uint32(1); id < 2*calls; id += 2 {
			if _, ran := started.Load(name(id)); ran != (id <= last) {
				t.Fatalf("seed %d: the last call is %d, and call %d started: %t", seed, last, id, ran)
			}
		}
	}
	if goAways < 50 {
		t.Errorf("only %d connections were diverted", goAways)
	}
}

// sendInterleaved opens the calls in order, and sends their messages in any order.
func sendInterleaved(r *raw, random *rand.Rand, calls uint32, name func(uint32) string) {
	var pending []uint32
	for id := uint32(1); id < 2*calls || len(pending) > 0; {
		if id < 2*calls && (len(pending) == 0 || random.IntN(2) == 0) {
			headers := []string{"name", name(id)}
			if random.IntN(4) == 0 {
				headers = append(headers, "divert", "cannot serve")
			}
			r.open(id, []string{"Echo", "Echo", "Chat"}[random.IntN(3)], false, headers...)
			pending, id = append(pending, id), id+2
			continue
		}
		i := random.IntN(len(pending))
		r.must(r.WriteData(pending[i], true, hello()))
		pending = append(pending[:i], pending[i+1:]...)
	}
}

// awaitOutcomes reads until every call has ended or been disowned, and returns the last one that was not disowned.
func awaitOutcomes(r *raw, calls uint32) (last uint32, diverted bool) {
	last = 2*calls - 1
	for ended := uint32(0); ended < (last+1)/2; {
		f, err := r.ReadFrame()
		r.must(err)
		switch f := f.(type) {
		case *http2.GoAwayFrame:
			last, diverted = f.LastStreamID, true
		case *http2.HeadersFrame:
			if f.StreamEnded() {
				ended++
			}
		}
	}
	return last, diverted
}
