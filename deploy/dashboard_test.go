//go:build integration || long

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sluice/tests/testkit/external"
	"sluice/tests/testkit/need"
)

var grafanaVariables = strings.NewReplacer(
	"$job", ".*", "$instance", ".*", "$mailbox", ".*", "$top", "2", "$__rate_interval", "2m", "$__range", "10m",
)

func TestDashboardQueriesEvaluate(t *testing.T) {
	external.Need(t)
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		need.SkipMissing(t, err)
	}
	want := map[string]string{ // by panel; the others have no input
		"Fullest mailbox": `{labels: '{mailbox="b"}', value: 0.5}`,
		"Fill":            `{labels: '{mailbox="a"}', value: 0}, {labels: '{mailbox="b"}', value: 0.5}`,
		"Quota used":      `{labels: '{}', value: 0.6}`,
		"Time to quota":   `{labels: '{}', value: 400}`,
		"Database size":   `{labels: 'etcd_mvcc_db_total_size_in_bytes', value: 600}`,
	}
	test := `tests:
- interval: 1m
  input_series:
  - {series: 'sluice_mailbox_depth{mailbox="a"}', values: '0 0 9 0x8'}
  - {series: 'sluice_mailbox_depth{mailbox="b"}', values: '5x10'}
  - {series: 'sluice_mailbox_depth{mailbox="c"}', values: '1x10'}
  - {series: 'sluice_mailbox_capacity{mailbox="a"}', values: '10x10'}
  - {series: 'sluice_mailbox_capacity{mailbox="b"}', values: '10x10'}
  - {series: 'sluice_mailbox_capacity{mailbox="c"}', values: '10x10'}
  - {series: etcd_mvcc_db_total_size_in_bytes, values: '0+60x10'}
  - {series: etcd_server_quota_backend_bytes, values: '1000x10'}
  promql_expr_test:
`
	for title, queries := range dashboard(t) {
		for i, query := range queries {
			query, samples := grafanaVariables.Replace(query), want[title]
			if i > 0 || samples == "" {
				query, samples = "("+query+") unless on () vector(1)", "" // evaluated, but not compared
			}
			test += fmt.Sprintf("  - {expr: %q, eval_time: 10m, exp_samples: [%s]}\n", query, samples)
		}
		delete(want, title)
	}
	file := filepath.Join(t.TempDir(), "test.yaml")
	if err := os.WriteFile(file, []byte(test), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
	if len(want) > 0 {
		t.Errorf("panels are missing: %v", want)
	}
}
