//go:build long

package distance

import (
	"os"
	"slices"
	"testing"

	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/programs"
	"sluice/tests/testkit/need"
)

func TestMain(m *testing.M) {
	code := m.Run()
	programs.CleanUp()
	os.Exit(code)
}

// No call can be faster than the links, so a lower figure would time something else.
func TestEveryFigureOfRegionsIncludesTheLinks(t *testing.T) {
	regions := scenarios[0]
	figures, err := regions.run(t.Context(), launch.Config{Program: need.Sluice(t), Count: 3})
	if err != nil {
		t.Fatal(err)
	}
	tooFast := func(f compare.Figure) bool { return f.Value < milliseconds(regions.rtt)/2 }
	if len(figures) != 16 || slices.ContainsFunc(figures, tooFast) {
		t.Errorf("implausible figures %v", figures)
	}
}
