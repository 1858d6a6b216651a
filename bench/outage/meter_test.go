package main

import (
	"strings"
	"testing"
)

func TestLoadIsTheMeanAndTheShareOfSaturatedSeconds(t *testing.T) {
	samples := []cpuTicks{
		parseTicks("cpu  100 0 100 1000 0 0 0 0 0 0\ncpu0 1 2 3 4 5 6 7 8 9 10\n"),
		parseTicks("cpu  110 0 110 1170 10 0 0 0 0 0\n"),
		parseTicks("cpu  260 0 140 1170 10 0 0 20 150 0\n"),
	}
	if got := describeLoad(samples); !strings.Contains(got, "55 % busy on average, and above 90 % in 50 % of") {
		t.Error(got)
	}
	if got := describeLoad([]cpuTicks{parseTicks(""), parseTicks("")}); !strings.Contains(got, "unknown") {
		t.Error(got)
	}
}
