package apply

import "testing"

func TestFreePagesCountTowardsTheQuotaUnlessTheMemberWillReleaseThem(t *testing.T) {
	const quota = 1000
	for _, c := range []struct {
		name               string
		total, inUse, want int64
		defragments        bool
	}{
		{"no automatic defragmentation", 1060, 320, 1060, false},
		{"a copy would fit", 1060, 320, 320, true},
		{"a copy would be too large", 1060, 800, 1060, true},
		{"the file keeps growing", 1500, 320, 1500, true},
	} {
		if got := CountedSize(c.total, c.inUse, quota, c.defragments); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}
