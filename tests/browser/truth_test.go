package browser

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/bench/programs"
	"sluice/tests/testkit"
)

// waitTimeout is generous, because it only ends a failing test.
const waitTimeout = 45 * time.Second

// A busy test machine is truly slow, and causes these findings and alerts without any fault. It can also make a member
// or a backup late for a moment.
var (
	slowness = []string{
		"slow", "full-mailbox", "SluiceFsyncSlow", "SluiceQuorumSlow", "SluiceApplySlow", "SluiceStageBusy",
		"SluiceGateClosed", "SluiceSendersWait", "SluiceBackupOverdue", "SluiceWarning slow", "SluiceProblem slow",
		"SluiceProblem full-mailbox",
	}
	// The rows kill members and leaders in quick succession, and these outlast the row that causes them.
	repetition = []string{"restarts", "elections", "SluiceMemberRestarting", "SluiceLeaderUnstable"}
	lateness   = []string{
		"unreachable", "SluiceMemberDown", "SluiceMemberBehind", "SluicePeerUnreachable", "SluiceProblem unreachable",
	}
)

func without(names, excused []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(excused, name) })
}

// status runs sluice status against d, and returns the kinds of its findings.
func (l *lab) status(ctx context.Context, t *testing.T, d *process.Daemon) (kinds []string, report string) {
	t.Helper()
	endpoints := strings.TrimSuffix(d.Client+","+l.stray, ",")
	args := []string{"status", "--endpoint", endpoints, "-o", "json"}
	out, err := exec.CommandContext(ctx, testkit.Sluice(t), args...).Output()
	var status struct{ Findings []struct{ Kind, Text string } }
	if err := json.Unmarshal(out, &status); err != nil {
		return []string{"no output"}, err.Error()
	}
	failing := false
	mustAgree := regexp.MustCompile("admission-shares|archive-url|max-learners")
	for _, f := range status.Findings {
		kinds = append(kinds, f.Kind)
		failing = failing || f.Kind != "settings-differ" || mustAgree.MatchString(f.Text)
	}
	if (err != nil) != failing && ctx.Err() == nil {
		t.Fatalf("sluice status ended with %v for the findings %v", err, status.Findings)
	}
	return kinds, fmt.Sprint(status.Findings)
}

// awaitClear excuses slowness, which a busy machine may never be free of.
func (l *lab) awaitClear(t *testing.T) {
	t.Helper()
	l.awaitNone(t, slices.Concat(slowness, repetition))
}

// awaitNone waits until every alert and finding is among the excused ones, also on the page.
func (l *lab) awaitNone(t *testing.T, excused []string) {
	t.Helper()
	wait := testkit.Wait{Limit: 2 * waitTimeout, Pause: 200 * time.Millisecond, Attempt: waitTimeout}
	wait.Until(t, func(ctx context.Context) error {
		names, err := l.alerts.firing(ctx)
		names = without(names, excused)
		if len(names) > 0 {
			err = fmt.Errorf("the alerts %q hold without a fault", names)
		}
		return errors.Join(err, l.alerts.scraped(ctx))
	})
	wait.Until(t, func(ctx context.Context) error {
		if kinds, report := l.status(ctx, t, l.first); len(without(kinds, excused)) > 0 {
			return fmt.Errorf("sluice status has findings without a fault: %s", report)
		}
		return nil
	})
	mustAwait(t, l.page, fmt.Sprintf(`[...document.querySelectorAll("#findings [data-kind]")]
		.every((item) => %q.split(",").includes(item.dataset.kind))`, strings.Join(excused, ",")))
}

// staysQuiet fails at the first finding or alert that is more than a symptom of a busy machine.
func (l *lab) staysQuiet(t *testing.T, d time.Duration) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		kinds, report := l.status(t.Context(), t, l.first)
		names, err := l.alerts.firing(t.Context())
		testkit.Check(t, err)
		if len(without(slices.Concat(kinds, names), slices.Concat(slowness, lateness, repetition))) > 0 {
			t.Fatalf("a healthy cluster has the findings %s and the alerts %q", report, names)
		}
	}
}

// A new path or outage fault needs a row in faults, or a reason in withoutRow.
func TestEverythingThatCanFailHasARow(t *testing.T) {
	var subjects []string
	for _, s := range testkit.PathSettings() {
		subjects = append(subjects, "--"+s.Name)
	}
	text, err := os.ReadFile(filepath.Join(programs.Root(), "tests/outage/internal/schedule/schedule.go"))
	testkit.Check(t, err)
	for _, match := range regexp.MustCompile(`Fault = "([\w-]+)"`).FindAllStringSubmatch(string(text), -1) {
		subjects = append(subjects, "outage:"+match[1])
	}
	var covered []string
	for _, f := range faults() {
		covered = append(covered, strings.Fields(f.covers)...)
	}
	for names := range withoutRow {
		covered = append(covered, strings.Fields(names)...)
	}
	for _, subject := range subjects {
		if !slices.Contains(covered, subject) {
			t.Errorf("no row says how an operator hears that %s has failed", subject)
		}
	}
	for _, name := range covered {
		if !slices.Contains(subjects, name) {
			t.Errorf("a row covers %s, which does not exist", name)
		}
	}
}
