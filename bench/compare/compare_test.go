package compare

import (
	"slices"
	"testing"
)

func TestRatiosDivideSluicesMedianByEtcds(t *testing.T) {
	of := func(server string, seconds, failed float64) Run {
		figures := []Figure{{Name: "s", Value: seconds}, {Name: "failed", Value: failed}}
		return Run{Server: server, Figures: figures}
	}
	got := Ratios([]Run{of("Sluice", 1, 0), of("etcd", 8, 23141), of("Sluice", 9, 0), of("Sluice", 2, 0)}).Rows
	want := [][]string{{"s", "2", "8", "0.25"}, {"failed", "0", "23141", "-"}}
	if !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("got %v, want %v", got, want)
	}
	got = Ratios([]Run{of("Sluice", 1, 0), of("control", 2, 0)}).Rows
	if want := []string{"s", "1", "-", "-", "2", "0.50"}; !slices.Equal(got[0], want) {
		t.Errorf("with a control: got %v, want %v", got[0], want)
	}
}
