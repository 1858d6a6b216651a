package deploy

import (
	"encoding/json"
	"strings"
	"testing"
)

// A range query with topk returns every series that was ever on top.
func TestTilesWithTopkAreInstantQueries(t *testing.T) {
	var d struct {
		Panels []struct {
			Type, Title string
			Targets     []struct {
				Expr    string
				Instant bool
			}
		}
	}
	if err := json.Unmarshal(read(t, "grafana/dashboards/sluice-stages.json"), &d); err != nil {
		t.Fatal(err)
	}
	for _, p := range d.Panels {
		for _, target := range p.Targets {
			if strings.Contains(target.Expr, "topk") && !target.Instant && !strings.Contains(target.Expr, "@ end()") {
				t.Errorf("panel %q ranks its series anew at every step", p.Title)
			}
		}
	}
}
