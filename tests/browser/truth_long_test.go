//go:build long

package browser

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice/tests/testkit"
)

// For each fault, sluice status fails, the page is not green and an alert holds. All three clear when it ends.
func TestStatusTellsTheTruth(t *testing.T) {
	l := newLab(t)
	l.awaitClear(t)
	if *allFaults {
		l.staysQuiet(t, 15*time.Second)
	} else {
		l.staysQuiet(t, time.Second)
	}
	t.Run("dashboard", l.checkDashboard)
	for _, f := range faults() {
		if f.slow && !*allFaults {
			continue
		}
		passed := t.Run(f.name, func(t *testing.T) {
			began := time.Now()
			end := sync.OnceFunc(f.inject(t, l))
			defer end()
			l.awaitFault(t, f)
			noticed := time.Now()
			end()
			l.awaitClear(t)
			if f.kind == "slow" {
				l.awaitNone(t, repetition)
			}
			t.Logf("shown after %.1f s, clear %.1f s later", noticed.Sub(began).Seconds(), time.Since(noticed).Seconds())
		})
		if !passed {
			l.awaitClear(t)
		}
	}
}

func (l *lab) awaitFault(t *testing.T, f fault) {
	t.Helper()
	wait := testkit.Wait{Limit: f.after + waitTimeout, Pause: 200 * time.Millisecond, Attempt: waitTimeout}
	wait.Until(t, func(ctx context.Context) error {
		names, err := l.alerts.firing(ctx)
		if f.alert != "" && !slices.Contains(names, f.alert) && !slices.Contains(names, f.alert+" "+f.kind) {
			return cmp.Or(err, fmt.Errorf("the alerts are %q, want %s", names, f.alert))
		}
		return nil
	})
	asked := l.first
	if f.own {
		asked = l.last
	}
	wait.Until(t, func(ctx context.Context) error {
		kinds, report := l.status(ctx, t, asked)
		if !slices.Contains(kinds, f.kind) || !strings.Contains(report, f.text) {
			return fmt.Errorf("sluice status has no finding %s with %q: %s", f.kind, f.text, report)
		}
		return nil
	})
	if f.alert == "" { // no member knows of the fault
		return
	}
	mustAwait(t, l.page, fmt.Sprintf(`document.querySelector(
		"#verdict:is([data-level=warn], [data-level=bad]) [data-kind=%s]") !== null`, cmp.Or(f.pageKind, f.kind)))
}
