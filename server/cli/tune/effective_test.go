package tune

import (
	"strings"
	"testing"

	"sluice/runtime/settings"
)

func TestListingsShowAnAdaptedValueBesideTheConfiguredOne(t *testing.T) {
	list := []settings.Value{{Name: "flight-bytes", Value: "512KiB", Effective: "13MiB"}}
	for want, got := range map[string]string{
		"in effect: 13MiB":                    settingsText(list, false),
		"m2: flight-bytes=13MiB is in effect": clusterText([]result{{Name: "m2", Settings: list}}),
	} {
		if !strings.Contains(got, want) || !strings.Contains(got, "512KiB") {
			t.Errorf("want 512KiB and %q in:\n%s", want, got)
		}
	}
}
