package large

import (
	"io"
	"slices"
	"strings"
	"testing"

	"sluice/bench/internal/fleet"
	"sluice/bench/internal/host"
)

func TestRatiosDivideSluicesMedianByEtcds(t *testing.T) {
	of := func(server string, seconds, failed float64) run {
		figures := []fleet.Figure{{Name: "s", Value: seconds}, {Name: "failed", Value: failed}}
		return run{Server: server, Figures: figures}
	}
	got := ratios([]run{of("Sluice", 1, 0), of("etcd", 8, 23141), of("Sluice", 9, 0), of("Sluice", 2, 0)}).Rows
	want := [][]string{{"s", "2", "8", "0.25"}, {"failed", "0", "23141", "-"}}
	if !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBadArgumentsAreNamed(t *testing.T) {
	for args, want := range map[string]string{
		"dance":                       "choose from fleet",
		"fleet --nodes many":          "invalid --nodes",
		"fleet --etcd-start-nodes 10": "requires --nodes max",
		"fleet --stop-nodes 10":       "requires --nodes max",
		"fleet --volume huge":         "choose from standard",
		"fleet --history 1h":          "--history must be",
		"fleet --pairs 0":             "--pairs must be",
		"quota --rate 0":              "must be positive",
	} {
		err := Compare(t.Context(), host.Host{Stdout: io.Discard, Stderr: io.Discard}, strings.Fields(args))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}
