package metrics

import "testing"

// Percentiles lie within the bucket that has them.
func TestQuantiles(t *testing.T) {
	b := Histogram{}
	if b.Quantile(0.5) != 0 || b.Quantile(1) != 0 {
		t.Error("nothing was measured, and it took some time")
	}
	b[0], b[4], b[10] = 50, 49, 1 // below 1us, 8 to 16us, 512 to 1024us
	for _, c := range []struct{ q, low, high float64 }{{0.25, 0, 1}, {0.5, 0, 1}, {0.75, 8, 16}, {0.99, 8, 16}, {0.999, 512, 1024}, {1, 512, 1024}} {
		if got := b.Quantile(c.q); got < c.low || got > c.high {
			t.Errorf("quantile %g is %g, want %g to %g", c.q, got, c.low, c.high)
		}
	}
	if b.Quantile(1) != 1024 {
		t.Errorf("worst %g", b.Quantile(1))
	}
	if got := b.Since(Histogram{10, 0, 0, 0, 60}); got[0] != 40 || got[4] != 49 {
		t.Errorf("since %v: a meter that began anew counts from 0", got[:5])
	}
}
