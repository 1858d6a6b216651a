package faults

import (
	"errors"
	"io"
	"testing"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
)

func TestBadArgumentsAreUsageErrors(t *testing.T) {
	for _, arg := range []string{"--run=no-such-row", "--run=(", "--beside=other", "--count=0", "--members=4", "--soak"} {
		err := Run(t.Context(), host.Host{Stdout: io.Discard}, []string{arg})
		if _, ok := errors.AsType[flags.UsageError](err); !ok {
			t.Errorf("%s: got %v, want a usage error", arg, err)
		}
	}
}

func TestLongRowsRunOnlyWhenNamed(t *testing.T) {
	for pattern, want := range map[string]string{
		"leader-disk-stalls": "leader-disk-stalls", "long/leader": "long/leader-disk-stalls",
	} {
		rows, err := selectRows(pattern, false)
		if err != nil || len(rows) != 1 || rows[0].Name != want {
			t.Errorf("%s selects %d rows (%v), want only %s", pattern, len(rows), err, want)
		}
	}
}
