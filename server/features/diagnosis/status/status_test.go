package status

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"unicode"

	"sluice/server/admin"
	"sluice/server/cli/cmdline"
	"sluice/server/features/diagnosis/rules"
	"sluice/server/report"
)

func serve(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return s.URL
}

// member serves the clusters that next returns.
func member(t *testing.T, next func() *report.Cluster) string {
	t.Helper()
	return reporter(t, func() admin.Cluster { return admin.Cluster{Report: report.Report{Cluster: next()}} })
}

func reporter(t *testing.T, next func() admin.Cluster) string {
	t.Helper()
	return serve(t, func(w http.ResponseWriter, _ *http.Request) {
		report := next()
		if report.Cluster != nil {
			c := *report.Cluster
			c.Findings = rules.Findings(&c)
			if len(c.Findings) == 0 {
				c.Summary = rules.Summary(&c)
			}
			report.Cluster = &c
		}
		if err := json.NewEncoder(w).Encode(report); err != nil {
			t.Error(err)
		}
	})
}

func single(name string) *report.Cluster {
	return &report.Cluster{Self: "1", Leader: "1", Members: []report.Member{
		{ID: "1", Name: name, Reach: report.Live, Figures: &report.Figures{}},
	}}
}

func run(ctx context.Context, args ...string) (code int, output string) {
	var out strings.Builder
	code, _ = cmdline.Run(ctx, Command(), args, nil, &out, &out)
	return code, out.String()
}

func TestNamesCannotControlTheTerminal(t *testing.T) {
	const name = "a\x1b[2J\u009b\n\t\u202e\U000e0001b"
	url := member(t, func() *report.Cluster {
		c := single(name)
		c.Members[0].ClientURL, c.Members[0].Version = name, name
		c.Members[0].Figures.AlarmMembers = []report.Alarm{{Type: "NOSPACE", Member: "1"}}
		return c
	})
	for _, form := range []string{"table", "json"} {
		code, out := run(t.Context(), "--endpoint", url, "-o", form)
		if code != 1 || strings.ContainsFunc(out, func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }) {
			t.Errorf("%s: exit status %d: %q", form, code, out)
		}
		var c report.Cluster
		if form == "json" && (json.Unmarshal([]byte(out), &c) != nil || c.Members[0].Name != name) {
			t.Errorf("the name is not preserved: %s", out)
		}
	}
}

func TestUsageErrorsAreNotFindings(t *testing.T) {
	for _, args := range []string{"--nothing", "now", "-o yaml", "--endpoint ftp://x"} {
		if code, out := run(t.Context(), strings.Fields(args)...); code != 2 || !strings.Contains(out, "--help") {
			t.Errorf("%s: exit status %d: %s", args, code, out)
		}
	}
}
