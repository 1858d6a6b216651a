package loads

import (
	"fmt"
	"testing"
	"time"
)

// traffic is one second of some connections to a member.
type traffic struct {
	member          uint64
	host, user      string
	conns, requests int
	bytes           int64
	took            time.Duration
}

func TestAFloodNeedsOneDominantClientAndAVictim(t *testing.T) {
	const took = 30 * time.Millisecond
	heavy, light := traffic{1, "a", "", 4, 500, 32 << 10, took}, traffic{2, "b", "", 2, 20, 100, took}
	for name, c := range map[string]struct {
		load []traffic
		want uint64
	}{
		"victim on another member": {[]traffic{heavy, light}, 1},
		"victim on the same host":  {[]traffic{heavy, {1, "a", "", 4, 20, 100, took}}, 1},
		"victim that only reads":   {[]traffic{heavy, {2, "b", "", 1, 20, 0, took}}, 1},
		"one user on two hosts": {
			[]traffic{{1, "a", "u", 1, 500, 9000, took}, {3, "c", "u", 1, 600, 9000, took}, light}, 3,
		},
		"a user's own connection":   {[]traffic{{1, "a", "u", 1, 500, 9000, took}, {1, "a", "u", 1, 20, 0, took}}, 0},
		"busy victim":               {[]traffic{{1, "a", "", 1, 6000, 256, took}, {2, "a", "", 1, 1400, 256, took}}, 1},
		"victim with a short queue": {[]traffic{{1, "a", "", 4, 900, 256, 2 * took}, {2, "a", "", 1, 420, 256, took}}, 1},
		"a few dozen small writes":  {[]traffic{{1, "a", "", 4, 3000, 256, took / 10}, light}, 0},
		"nobody else":               {[]traffic{heavy}, 0},
		"only a health check":       {[]traffic{heavy, {2, "b", "", 1, 1, 0, took}}, 0},
		"two heavy clients":         {[]traffic{heavy, {3, "c", "", 4, 400, 32 << 10, took}, light}, 0},
		"one write at a time":       {[]traffic{{1, "a", "", 1, 33, 1 << 20, took}, {2, "b", "", 1, 2, 9, took}}, 0},
		"equal clients, one stuck": {
			[]traffic{{1, "a", "", 1, 9000, 99, took / 10}, {2, "a", "", 1, 90, 99, 10 * took}}, 0,
		},
	} {
		var meters [4]connections
		for i, l := range c.load {
			for n := range l.conns * l.requests {
				at := int64(time.Second) * int64(n) / int64(l.conns*l.requests)
				meters[l.member].add(fmt.Sprintf("%s:%d%d", l.host, i, n%l.conns), l.user, l.bytes, at, at+int64(l.took))
			}
		}
		loads := map[uint64]Traffic{}
		for id := range meters {
			loads[uint64(id)] = meters[id].take(time.Second)
		}
		if rate, got := FindFlood(loads); got != c.want || (rate > 0) != (c.want != 0) {
			t.Errorf("%s: %.0f bytes a second to member %d, want member %d", name, rate, got, c.want)
		}
		meters[1].take(time.Second)
		if next := meters[1].take(time.Second); next != (Traffic{}) {
			t.Errorf("%s: an idle member has %+v", name, next)
		}
	}
}
