package features

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/server/config"
	"sluice/server/daemon"
	"sluice/tests/testkit"
)

func TestEverySettingThatNamesAPathIsChecked(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	bad := filepath.Join(file, "below")
	special := map[string][]string{
		"auth-token":          {"--auth-token=jwt,sign-method=RS256,priv-key=" + bad},
		"archive-credentials": {"--archive-url=s3://bucket", "--archive-credentials=" + bad},
	}
	for _, s := range testkit.PathSettings() {
		args := special[s.Name]
		switch {
		case s.Name == "trace-cert-file" || s.Name == "trace-key-file":
			args = []string{"--trace-cert-file=" + bad, "--trace-key-file=" + bad}
		case args == nil:
			args = []string{"--" + s.Name + "=" + bad}
		}
		parsed := config.Parse(config.Input{
			Args:        slices.Concat([]string{"sluice", "--data-dir=" + t.TempDir()}, args),
			DefaultHost: func() (string, error) { return "127.0.0.1", nil },
		})
		if parsed.Config == nil {
			t.Fatalf("%q: %s %v", args, parsed.Stderr, parsed.Notices)
		}
		results := daemon.Check(parsed.Config, All(), time.Now())
		if !slices.ContainsFunc(results, func(r daemon.CheckResult) bool {
			return r.Err != nil && strings.Contains(r.Subject+": "+r.Err.Error(), s.Name)
		}) {
			t.Errorf("%q gives no error for %s: %v", args, s.Name, results)
		}
	}
}
