package deploy

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"

	"sluice/server/config"
	"sluice/tests/testkit"
)

//go:generate go test -tags integration -run TestGenerated -rewrite

var rewrite = flag.Bool("rewrite", false, "rewrite kubernetes.yaml and the chart's generated files")

func wantGenerated(t *testing.T, path, want string) {
	t.Helper()
	if *rewrite {
		testkit.Check(t, os.WriteFile(path, []byte(want), 0o644))
	}
	if string(read(t, path)) != want {
		t.Errorf("%s is out of date: run go generate ./deploy", path)
	}
}

func TestGeneratedChartFilesAreCurrent(t *testing.T) {
	var names strings.Builder
	entry := regexp.MustCompile("(?m)^- ((`[a-z0-9-]+`[†‡]*,? )+)\\(")
	for _, match := range entry.FindAllStringSubmatch(string(read(t, "../docs/configuration.md")), -1) {
		for name := range strings.FieldsSeq(match[1]) {
			names.WriteString(strings.Trim(name, "`†‡,") + "\n")
		}
	}
	wantGenerated(t, "chart/generated/settings.txt", names.String())
	wantGenerated(t, "chart/generated/alerts.yaml", string(read(t, "alerts.yaml")))
	wantGenerated(t, "chart/Chart.yaml", regexp.MustCompile(`(?m)^(version|appVersion): .*`).
		ReplaceAllString(string(read(t, "chart/Chart.yaml")), "$1: "+config.Own))
}
