package machine

import (
	"strings"
	"testing"

	"sluice/bench/process"
)

func TestLoadIsTheMeanAndTheShareOfSaturatedSeconds(t *testing.T) {
	samples := []process.Ticks{{All: 1200, Idle: 1000}, {All: 1400, Idle: 1180}, {All: 1600, Idle: 1180, Stolen: 20}}
	if got := describeLoad(samples); !strings.Contains(got, "55 % busy on average, and above 90 % in 50 % of") {
		t.Error(got)
	}
	if got := describeLoad(make([]process.Ticks, 2)); !strings.Contains(got, "unknown") {
		t.Error(got)
	}
}
