//go:build long

package browser

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/programs"
	"sluice/tests/testkit"
)

// mayBeEmpty are the queries, by panel and letter, that filter out what a healthy and lightly loaded cluster reports.
var mayBeEmpty = []string{
	"Time to quota A", "Members by role and state B", "Members by role and state C", "Memory limit A",
	"Time closed A", "Average queue A", "Held A", "Rejected requests A", "Slow requests by verdict A", "Findings A",
	"Traces exported A", "Traces dropped, by limit A", "Traces dropped, by limit B", "Traces dropped, by limit C",
	"Traces dropped, by limit D", "Traces dropped, by limit E",
}

// checkDashboard sends every panel's queries to Prometheus. Each must be valid, and return data unless it may be empty.
func (l *lab) checkDashboard(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(programs.Root(), "deploy/grafana/dashboards/sluice-stages.json"))
	testkit.Check(t, err)
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr, RefID string }
		}
	}
	testkit.Check(t, json.Unmarshal(text, &dashboard))
	variables := strings.NewReplacer(
		"$job", "etcd", "$instance", ".*", "$mailbox", ".*", "$top", "5", "$__rate_interval", "1m", "$__range", "5m")
	wait := testkit.Wait{Limit: waitTimeout, Pause: time.Second, Attempt: waitTimeout}
	wait.Until(t, func(ctx context.Context) (wrong error) {
		for _, p := range dashboard.Panels {
			for _, target := range p.Targets {
				var data struct {
					ResultType string
					Result     []json.RawMessage
				}
				name := p.Title + " " + target.RefID
				if err := l.alerts.get(ctx, "query?query="+url.QueryEscape(variables.Replace(target.Expr)), &data); err != nil {
					return err
				}
				if data.ResultType != "vector" {
					wrong = errors.Join(wrong, fmt.Errorf("%s is rejected", name))
				} else if len(data.Result) == 0 && !slices.Contains(mayBeEmpty, name) {
					wrong = errors.Join(wrong, fmt.Errorf("%s has no data", name))
				}
			}
		}
		return wrong
	})
}
