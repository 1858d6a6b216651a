package mailboxes

import (
	"context"
	"errors"
	"strings"
	"testing"

	"sluice/bench/command/flags"
	"sluice/bench/report/term"
)

func TestInterruptedLoadPrintsTheSizesThatHaveRun(t *testing.T) {
	var out strings.Builder
	s := flags.Scenario[load]{Name: "puts", About: "a load", Load: load{sizes: []string{"a=1", "a=8"}}}
	err := runLoad(term.NewWriter(&out), s, 3, func(size string) (result, error) {
		if size == "a=8" {
			return result{}, context.Canceled
		}
		return result{rate: map[string]float64{defaults: 100, "a=1": 50}[size]}, nil
	})
	got := strings.Join(strings.Fields(out.String()), " ")
	if !errors.Is(err, context.Canceled) || !strings.HasPrefix(got, "puts: a load; unfinished, in round 1 of 3 ") ||
		!strings.HasSuffix(got, "defaults 0 0 100/s - - - - a=1 0 0 0.50 (0.50-0.50) - - - -") {
		t.Errorf("error %v, output:\n%s", err, &out)
	}
}
