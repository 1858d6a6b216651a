package workload

import (
	"testing"
)

// The gap that a loss has caused begins with the last acknowledgement before it, and those that end before it or
// begin after the end of the trial do not count.
func TestUsageSums(t *testing.T) {
	a := usage{cpu: 1, client: 2, reads: 3, writes: 4, disk: 5, switches: 6, peak: 7, resident: 8}
	b := usage{cpu: 10, client: 20, reads: 30, writes: 40, disk: 50, switches: 60, peak: 70, resident: 80}
	want := usage{cpu: 11, client: 22, reads: 33, writes: 44, disk: 55, switches: 66, peak: 77, resident: 88}
	if got := a.plus(b); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// So are their metrics, of which a member may have some that others lack.
func TestReadingsSum(t *testing.T) {
	a, b := Readings{"both": 1, "first": 2}, Readings{"both": 10, "second": 20}
	sum := a.plus(b)
	if len(sum) != 3 || sum["both"] != 11 || sum["first"] != 2 || sum["second"] != 20 {
		t.Errorf("%v", sum)
	}
	if a["both"] != 1 || b["both"] != 10 {
		t.Errorf("a summand has changed: %v, %v", a, b)
	}
}

// The latest start of an acknowledged write is what tells that a cluster serves again.
