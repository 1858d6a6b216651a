package measure

import (
	"strings"
	"testing"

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
