package measure

import (
	"errors"
	"io"
	"strings"
	"testing"

	"sluice/bench/internal/flags"
	"sluice/bench/internal/term"
)

func TestComparingDifferentLoadsWarns(t *testing.T) {
	const current = "get, 64 clients"
	for earlier, warnings := range map[string]int{current: 0, "put, 64 clients": 2, "get, 1 client": 2} {
		var out strings.Builder
		w := term.NewWriter(&out)
		(&StageResults{Load: current}).printAgainst(w, &StageResults{Load: earlier})
		(&SweepResults{Load: current}).printAgainst(w, &SweepResults{Load: earlier})
		if strings.Count(out.String(), "Warning:") != warnings {
			t.Errorf("against %q: want %d warnings in:\n%s", earlier, warnings, &out)
		}
	}
}

func TestFlagsThatShapeALoadAreInItsDescription(t *testing.T) {
	describe := func(args string) string {
		var o options
		f := flags.New("bench", "")
		finish := o.register(f, "")
		if err := errors.Join(f.Read(strings.Fields("--workload watch "+args), io.Discard), finish()); err != nil {
			t.Fatal(err)
		}
		return o.describe()
	}
	for _, name := range []string{"clients", "conns", "size", "keys", "watchers", "members"} {
		if got := describe("--" + name + " 3"); got == describe("") || got == describe("--"+name+" 5") {
			t.Errorf("--%s does not change the description %q", name, got)
		}
	}
}
