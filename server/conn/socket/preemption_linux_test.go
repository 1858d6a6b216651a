//go:build integration || long

package socket

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"sluice/bench/programs"
	"sluice/tests/testkit"
	"sluice/tests/testkit/external"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

// monitorSleepMax is the bound that the package comment states.
const monitorSleepMax = 100 * time.Millisecond

// timedWait matches the system call with which the runtime's monitor thread sleeps until the next timer.
var timedWait = regexp.MustCompile(`FUTEX_WAIT_PRIVATE, \d+, \{tv_sec=(\d+), tv_nsec=(\d+)\}`)

// The test checks the timeouts that an idle member requests. Unlike the time that it then sleeps, they do not depend
// on the machine's load.
func TestMemberNeverLetsTheRuntimeMonitorSleepLong(t *testing.T) {
	longtest.OnlyWithoutRace(t)
	external.Need(t)
	strace, err := exec.LookPath("strace")
	if err != nil {
		need.SkipMissing(t, err)
	}
	t.Cleanup(programs.CleanUp)
	for name, flags := range map[string][]string{
		"defaults":        nil,
		"rare heartbeats": {"--heartbeat-interval=1000", "--election-timeout=5000"},
		"no tracing":      {"--heartbeat-interval=730", "--election-timeout=3650", "--trace-slow=0", "--trace-queued=0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			calls := filepath.Join(t.TempDir(), "calls")
			d := testkit.Member(t, testkit.Sluice(t), flags...)
			d.Under = []string{strace, "-D", "-f", "--seccomp-bpf", "-qq", "-o", calls, "-e", "trace=futex"}
			check(t, d.Start(t.Context()))
			before := len(sleeps(t, calls))
			var idle []time.Duration
			for deadline := time.Now().Add(time.Minute); len(idle) < 20; idle = sleeps(t, calls)[before:] {
				if time.Now().After(deadline) {
					t.Fatalf("the monitor slept only for %v", idle)
				}
				time.Sleep(monitorSleepMax)
			}
			for _, sleep := range idle {
				if sleep > monitorSleepMax {
					t.Errorf("the monitor may sleep for %v, want at most %v", sleep, monitorSleepMax)
				}
			}
		})
	}
}

// sleeps returns the timeouts in a file of strace. It leaves out the short waits of the garbage collector.
func sleeps(t *testing.T, path string) (timeouts []time.Duration) {
	t.Helper()
	calls, err := os.ReadFile(path)
	check(t, err)
	for _, match := range timedWait.FindAllSubmatch(calls, -1) {
		timeout, err := time.ParseDuration(fmt.Sprintf("%ss%sns", match[1], match[2]))
		check(t, err)
		if timeout > monitorSleepMax/10 {
			timeouts = append(timeouts, timeout)
		}
	}
	return timeouts
}
