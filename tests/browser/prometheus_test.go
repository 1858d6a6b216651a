package browser

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/bench/programs"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// prometheus evaluates the shipped alerts on a cluster's metrics.
type prometheus struct{ url string }

// shortAlerts returns the shipped alerts without their delays and with windows of three seconds, so that they follow a
// fault at once. deploy/alerts_test.yaml tests the real times.
func shortAlerts(t *testing.T) string {
	text, err := os.ReadFile(filepath.Join(programs.Root(), "deploy", "alerts.yaml"))
	testkit.Check(t, err)
	text = regexp.MustCompile(`(?m)^ +for: .*\n`).ReplaceAll(text, nil)
	return regexp.MustCompile(`(\[|offset )\d+[mh]\b`).ReplaceAllString(string(text), "${1}3s")
}

func startPrometheus(t *testing.T, c *process.Cluster) prometheus {
	program, err := exec.LookPath("prometheus")
	if err != nil {
		need.SkipMissing(t, err)
	}
	dir, address := t.TempDir(), need.Address(t)
	write(t, filepath.Join(dir, "alerts.yaml"), shortAlerts(t))
	write(t, filepath.Join(dir, "config.yaml"), fmt.Sprintf(`
global: {scrape_interval: 1s, evaluation_interval: 250ms}
rule_files: [alerts.yaml]
scrape_configs: [{job_name: etcd, static_configs: [{targets: [%s]}]}]
`, strings.ReplaceAll(strings.Join(c.Endpoints(), ", "), "http://", "")))
	server := process.Command(program, []string{
		"--config.file=" + filepath.Join(dir, "config.yaml"), "--storage.tsdb.path=" + filepath.Join(dir, "data"),
		"--web.listen-address=" + address,
	}, "http://"+address)
	testkit.Check(t, server.Spawn())
	t.Cleanup(server.Kill)
	return prometheus{"http://" + address}
}

func (p prometheus) get(ctx context.Context, path string, data any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url+"/api/v1/"+path, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	return json.NewDecoder(response.Body).Decode(&struct{ Data any }{data})
}

// scraped returns an error unless the latest scrapes of all three members have succeeded.
func (p prometheus) scraped(ctx context.Context) error {
	var data struct{ Result []json.RawMessage }
	if err := p.get(ctx, "query?query=up==1", &data); err != nil || len(data.Result) == 3 {
		return err
	}
	return fmt.Errorf("%d members are scraped", len(data.Result))
}

// firing returns the names of the alerts whose expressions hold. The two general ones are named with their kind.
func (p prometheus) firing(ctx context.Context) (names []string, err error) {
	var data struct {
		Alerts []struct {
			Labels struct{ Alertname, Kind, Finding string }
		}
	}
	err = p.get(ctx, "alerts", &data)
	for _, a := range data.Alerts {
		name := a.Labels.Alertname
		if a.Labels.Finding == "" {
			name += " " + a.Labels.Kind
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

func write(t *testing.T, path, text string) {
	t.Helper()
	testkit.Check(t, os.WriteFile(path, []byte(text), 0o600))
}
