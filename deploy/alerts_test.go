package deploy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"sluice/internal/condition"
	"sluice/internal/gates"
)

// eachAlert has a quiet and a firing case for every alert.
const eachAlert = "alerts_each_test.yaml"

func TestEveryAlertHasARunbook(t *testing.T) {
	headings := strings.ReplaceAll(strings.ToLower(string(read(t, "../docs/runbooks.md"))), " ", "-")
	manual := string(read(t, "../docs/monitoring.md"))
	for _, a := range alerts(t) {
		if !strings.Contains(manual, "`"+a.Alert+"`") {
			t.Errorf("docs/monitoring.md does not name %s", a.Alert)
		}
		runbook := a.Annotations["runbook"]
		if strings.HasSuffix(runbook, "#{{ $labels.runbook }}") { // package condition tests those of the kinds
			continue
		}
		anchor, ok := strings.CutPrefix(runbook, "docs/runbooks.md#")
		if !ok || !strings.Contains(headings, "\n###-"+anchor+"\n") {
			t.Errorf("%s: its annotation runbook is %q, want a section of docs/runbooks.md", a.Alert, runbook)
		}
	}
}

func TestEveryAlertHasAFiringAndAQuietCase(t *testing.T) {
	var file struct {
		Tests []struct {
			Series []struct{ Series string } `json:"input_series"`
			Cases  []struct {
				Expr    string
				Samples []struct{ Value float64 } `json:"exp_samples"`
			} `json:"promql_expr_test"`
		}
	}
	if err := yaml.Unmarshal(read(t, eachAlert), &file); err != nil {
		t.Fatal(err)
	}
	for _, a := range alerts(t) {
		quiet, firing := false, false
		for _, test := range file.Tests {
			for _, c := range test.Cases {
				if len(test.Series) > 0 && c.Expr == fmt.Sprintf(`count(ALERTS{alertname=%q, alertstate="firing"})`, a.Alert) {
					quiet, firing = quiet || len(c.Samples) == 0, firing || len(c.Samples) > 0
				}
			}
		}
		if !quiet || !firing {
			t.Errorf("%s needs a quiet and a firing case in %s", a.Alert, eachAlert)
		}
	}
}

// The runbooks start with sluice status, so it must know whatever an alert knows.
func TestEveryAlertHasAFinding(t *testing.T) {
	kinds := map[string]string{} // by alert
	for _, s := range condition.Kinds() {
		for name := range strings.FieldsSeq(s.Alerts) {
			kinds[name] = string(s.Kind)
		}
	}
	for _, a := range alerts(t) {
		general := slices.Contains([]string{"SluiceWarning", "SluiceProblem"}, a.Alert)
		if kind := kinds[a.Alert]; kind == "" && !general {
			t.Errorf("no kind in internal/condition/kinds.go has the alert %s", a.Alert)
		} else if a.Labels["finding"] != kind {
			t.Errorf("%s has the label finding=%q, want %q", a.Alert, a.Labels["finding"], kind)
		}
		delete(kinds, a.Alert)
	}
	if len(kinds) > 0 {
		t.Errorf("internal/condition/kinds.go names alerts that do not exist: %v", kinds)
	}
}

func TestAlertOnRefusalsLeavesOutOnlyTheIntendedOnes(t *testing.T) {
	match := regexp.MustCompile(`sluice_admission_refused_total\{gate!~"(.*)"`).FindSubmatch(read(t, "alerts.yaml"))
	ignored := regexp.MustCompile("^(" + string(match[1]) + ")$")
	for _, r := range gates.Refusals {
		if ignored.MatchString(r.Gate) != r.Intended {
			t.Errorf("the alert and the table of gates disagree on %s", r.Gate)
		}
	}
}
