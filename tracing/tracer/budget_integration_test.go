//go:build integration || long

package tracer

import (
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
)

func TestDiagnosisTakesASmallShareOfANarrowLinkAtAnyLoad(t *testing.T) {
	const span = time.Minute
	for _, perSecond := range []int{5, 100, 400} {
		for _, roundTrip := range []time.Duration{30 * time.Millisecond, 600 * time.Millisecond} {
			bubble.Test(t, func(t *testing.T) {
				o := newOverload(t, roundTrip, false)
				o.during(func() { o.send(perSecond, span, nil) })
				// This is both directions to two peers, with the burst. About half of it would leave one member.
				const allowed = int64(span/time.Second) * (2_500_000 / 8) * 2 / 100
				if sent := o.bytes.Load(); sent > allowed {
					t.Errorf("%d a second over %v: %v bytes, of %v allowed", perSecond, roundTrip, sent, allowed)
				}
				o.checkCounts()
			})
		}
	}
}
