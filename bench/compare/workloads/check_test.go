package compare

import (
	"bytes"
	"flag"
	"io"
	"slices"
	"testing"
)

// Of what a check writes only its verdict is left, whatever was drawn over it.
func TestCheckVerdict(t *testing.T) {
	text := " 0 / 60 B\r 1 / 60 Booooooo  1.67%\r" +
		" 60 / 60 Boooooo 100.00% 1 p/s" +
		"PASS: Approximate system memory used : 71.09 MB.\n" +
		"Start data scale check for work load [10000 key-value pairs, 1024 bytes per key-value, 50 concurrent clients].\n" +
		"PASS: Throughput is 150 writes/s\nPASS: Slowest request took 0.011s\n\nPASS\n"
	want := []string{
		"PASS: Approximate system memory used : 71.09 MB.", "PASS: Throughput is 150 writes/s",
		"PASS: Slowest request took 0.011s", "PASS",
	}
	if got := checkVerdict(text); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

func TestCheckCommandLine(t *testing.T) {
	for _, args := range [][]string{{"-perf", "huge"}, {"-perf", "", "-datascale", ""}, {"extra"}} {
		if _, err := parseCheck(testHost(io.Discard), args); err == nil {
			t.Errorf("%q was accepted", args)
		}
	}
	o, err := parseCheck(testHost(io.Discard), []string{"-perf", "s,l", "-datascale", ""})
	if err != nil || !slices.Equal(o.perf, []string{"s", "l"}) || len(o.data) != 0 {
		t.Errorf("%+v, %v", o, err)
	}
}

var checkPerf = flag.String("check-perf", "", "loads of etcdctl check perf to run against Sluice, such as s,m,l")

// The checks of etcd's own client pass against Sluice. They want a machine that does nothing else.
func TestEtcdctlCheck(t *testing.T) {
	var out bytes.Buffer
	args := []string{"-perf", *checkPerf, "-datascale", "s", "-dir", t.TempDir()}
	if err := Check(t.Context(), testHost(&out), args); err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
}
