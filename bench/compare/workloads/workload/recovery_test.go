package workload

import (
	"testing"
	"time"
)

// The gap that a loss has caused begins with the last acknowledgement before it, and those that end before it or
// begin after the end of the trial do not count.
func TestLongestGap(t *testing.T) {
	epoch := time.Unix(1000, 0)
	at := func(ms ...int) (all []time.Time) {
		for _, n := range ms {
			all = append(all, epoch.Add(time.Duration(n)*time.Millisecond))
		}
		return all
	}
	for _, c := range []struct {
		name     string
		acks     []time.Time
		from, to int
		want     int
	}{
		{"none at all", nil, 100, 400, 300},
		{"over the loss", at(10, 95, 180, 200, 210), 100, 220, 85},
		{"an earlier one is longer", at(10, 95, 120, 140), 100, 150, 25},
		{"some time after the loss", at(90, 110, 300, 310), 100, 320, 190},
		{"open at the end", at(90, 110, 120), 100, 500, 380},
		{"over the end", at(90, 110, 120, 400), 100, 200, 80},
		{"after the end", at(90, 110, 210, 900), 100, 200, 90},
		{"at the very loss", at(100, 130), 100, 140, 30},
	} {
		got := longestGap(c.acks, at(c.from)[0], at(c.to)[0])
		if got != time.Duration(c.want)*time.Millisecond {
			t.Errorf("%s: %v, want %d ms", c.name, got, c.want)
		}
	}
}

// What members have used is added up, field by field.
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
func TestAcknowledgedAfter(t *testing.T) {
	var w writers
	w.latest.Store(time.Unix(5, 0).UnixNano())
	if w.acknowledged(time.Unix(5, 0)) || !w.acknowledged(time.Unix(4, 0)) {
		t.Error("a write that began at 5 s counts after 5 s, or not after 4 s")
	}
}
