package deploy

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"sluice/server/config"
	"sluice/tests/testkit"
	"sluice/tests/testkit/optional"
)

var pictures = flag.String("pictures", "", "take the screenshots of the README's cluster into this directory")

func TestMain(m *testing.M) {
	optional.Tests("pictures", "TestReadmeYieldsItsPictures")
	optional.Tests("deb", "TestDebianPackageKeepsDataAndSettings")
	testkit.Main(m)
}

func read(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// decode reads YAML or JSON and refuses fields that the target does not have.
func decode(t *testing.T, name string, into any) {
	t.Helper()
	if err := yaml.UnmarshalStrict(read(t, name), into); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

type alert struct {
	Alert       string
	Expr        string
	For         string
	Labels      map[string]string
	Annotations map[string]string
}

func alerts(t *testing.T) (list []alert) {
	t.Helper()
	var file struct {
		Groups []struct {
			Name  string
			Rules []alert
		}
	}
	decode(t, "alerts.yaml", &file)
	for _, g := range file.Groups {
		list = append(list, g.Rules...)
	}
	return list
}

// Every alert says what is wrong, for how long, how bad it is and what to do.
func TestAlerts(t *testing.T) {
	list := alerts(t)
	if len(list) < 10 {
		t.Fatalf("%d alerts", len(list))
	}
	seen := map[string]bool{}
	for _, a := range list {
		if seen[a.Alert] || !strings.HasPrefix(a.Alert, "Sluice") {
			t.Errorf("alert %q is there twice, or not named after Sluice", a.Alert)
		}
		seen[a.Alert] = true
		if _, err := time.ParseDuration(a.For); err != nil {
			t.Errorf("%s: for: %v", a.Alert, err)
		}
		if !slices.Contains([]string{"info", "warning", "critical"}, a.Labels["severity"]) {
			t.Errorf("%s: severity %q", a.Alert, a.Labels["severity"])
		}
		if a.Annotations["summary"] == "" || a.Annotations["description"] == "" {
			t.Errorf("%s: it does not say what is wrong", a.Alert)
		}
		balanced(t, a.Alert, a.Expr)
	}
}

func balanced(t *testing.T, of, expr string) {
	t.Helper()
	for _, pair := range []string{"()", "{}", "[]"} {
		if strings.Count(expr, pair[:1]) != strings.Count(expr, pair[1:]) {
			t.Errorf("%s: %s is not balanced: %s", of, pair, expr)
		}
	}
	if strings.Count(expr, `"`)%2 != 0 {
		t.Errorf("%s: a quote is open: %s", of, expr)
	}
}

// dashboard returns the expressions of the dashboard by their panels' titles.
func dashboard(t *testing.T) map[string][]string {
	t.Helper()
	var d struct {
		Panels []struct {
			ID      int
			Type    string
			Title   string
			GridPos struct{ X, Y, W, H int }
			Targets []struct{ Expr, RefID string }
		}
	}
	if err := json.Unmarshal(read(t, "grafana/dashboards/sluice-stages.json"), &d); err != nil {
		t.Fatal(err)
	}
	out, ids := map[string][]string{}, map[int]bool{}
	for _, p := range d.Panels {
		if ids[p.ID] || p.GridPos.X+p.GridPos.W > 24 {
			t.Errorf("panel %q: its id %d is there twice, or it is beyond the edge: %+v", p.Title, p.ID, p.GridPos)
		}
		ids[p.ID] = true
		if p.Type != "row" && len(p.Targets) == 0 {
			t.Errorf("panel %q shows nothing", p.Title)
		}
		for _, target := range p.Targets {
			balanced(t, p.Title, target.Expr)
			out[p.Title] = append(out[p.Title], target.Expr)
		}
	}
	return out
}

// takes says whether the daemon starts with these settings.
func takes(t *testing.T, of string, args, environ []string) {
	t.Helper()
	out := config.Parse(config.Input{
		Args: append([]string{"sluice"}, args...), Environ: environ, ReadFile: os.ReadFile,
		DefaultHost: func() (string, error) { return "127.0.0.1", nil },
	})
	if out.Config == nil {
		t.Errorf("%s: the daemon refuses it: %s%s %v", of, out.Stderr, out.Stdout, out.Notices)
	} else if len(out.Config.Ignored) > 0 {
		t.Errorf("%s: the daemon ignores %v", of, out.Config.Ignored)
	}
}

// The daemon accepts the settings in the compose file and the environment file, and all mounted files exist.
func TestSettings(t *testing.T) {
	var compose struct {
		Services map[string]struct {
			Image       string
			Restart     string
			Environment map[string]string
			Volumes     []string
			Ports       []string
		}
	}
	if err := yaml.Unmarshal(read(t, "compose.yaml"), &compose); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"m1", "m2", "m3", "jaeger", "prometheus", "grafana"} {
		s, ok := compose.Services[name]
		if !ok || s.Image == "" {
			t.Errorf("compose.yaml: no %s, or no image for it", name)
		}
		var environ []string
		for k, v := range s.Environment {
			if strings.HasPrefix(k, "ETCD_") {
				environ = append(environ, k+"="+v)
			}
		}
		if strings.HasPrefix(name, "m") {
			takes(t, "compose.yaml, "+name, nil, append(environ, "ETCD_DATA_DIR=/var/lib/sluice"))
			if s.Restart != "unless-stopped" || !slices.Contains(s.Volumes, "/tmp") {
				t.Errorf("compose.yaml, %s: must restart with the engine and have a /tmp: %+v", name, s)
			}
			service := s.Environment["ETCD_DISTRIBUTED_TRACING_SERVICE_NAME"]
			rate := s.Environment["ETCD_DISTRIBUTED_TRACING_SAMPLING_RATE"]
			if service != "sluice-"+name || rate != "1000000" {
				t.Errorf("compose.yaml, %s: service %q at rate %q, want its own name and 1000000",
					name, service, rate)
			}
		}
		for _, v := range s.Volumes {
			if from, _, _ := strings.Cut(v, ":"); strings.HasPrefix(from, "./") {
				if _, err := os.Stat(filepath.FromSlash(from)); err != nil {
					t.Errorf("compose.yaml, %s mounts %v", name, err)
				}
			}
		}
		for _, p := range s.Ports {
			if !strings.HasPrefix(p, "127.0.0.1:") {
				t.Errorf("compose.yaml, %s: port %s is open to everybody", name, p)
			}
		}
	}
	var environ []string
	for line := range strings.Lines(string(read(t, "sluice.env"))) {
		if line = strings.TrimPrefix(strings.TrimSpace(line), "#"); strings.HasPrefix(line, "ETCD_") {
			environ = append(environ, line)
		}
	}
	takes(t, "sluice.env", nil, append(environ, "ETCD_DATA_DIR=/var/lib/sluice"))
}

// The unit waits for READY, keeps the data apart, and gives nothing that a member does not need.
func TestUnit(t *testing.T) {
	unit := map[string]string{}
	for line := range strings.Lines(string(read(t, "sluice.service"))) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") || strings.HasPrefix(line, "[") {
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		if !ok {
			t.Errorf("no setting: %q", line)
		}
		unit[key] = value
	}
	for key, want := range map[string]string{
		"Type": "notify", "User": "sluice", "StateDirectory": "sluice", "NoNewPrivileges": "yes", "ProtectSystem": "strict",
		"ProtectHome": "yes", "PrivateTmp": "yes", "PrivateDevices": "yes", "CapabilityBoundingSet": "",
		"MemoryDenyWriteExecute": "yes", "SystemCallFilter": "@system-service", "Restart": "on-failure",
		"RuntimeDirectory": "sluice", "RuntimeDirectoryMode": "0700",
		"DefaultDependencies": "no", "Conflicts": "shutdown.target", "Before": "shutdown.target",
		"RestartForceExitStatus": "SIGHUP SIGINT SIGTERM SIGPIPE",
		"ExecStopPost":           "-/bin/rm -f ${ETCD_DATA_DIR}/admin.sock",
	} {
		if got, ok := unit[key]; !ok || got != want {
			t.Errorf("%s=%q, want %q", key, got, want)
		}
	}
}
