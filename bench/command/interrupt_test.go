package command_test

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/runtime/longtest"
)

// loseCluster starts a command against a member, kills the member once the command has printed a result, and interrupts
// the command. The command's requests would outlast the test.
func loseCluster(t *testing.T, args ...string) *program {
	t.Helper()
	d := startMember(t, process.NeedSluice(t))
	p := start(t, []string{"XDG_RUNTIME_DIR=" + os.Getenv("XDG_RUNTIME_DIR")}, // where the member's socket may be
		append(args, "--endpoints", d.Client, "--clients=2", "--command-timeout=1h")...)
	p.await("the first result", func() bool { return strings.Contains(p.stderr.String(), "p99") })
	d.Kill()
	must(t, p.cmd.Process.Signal(syscall.SIGTERM))
	return p
}

func loseSweptCluster(t *testing.T) *program {
	t.Helper()
	return loseCluster(t, "bench", "sweep", "--vary=flight-bytes=64KiB,1MiB", "--ops=4", "--rounds=100000")
}

func TestInterruptedBenchGivesUpOnALostClusterAndNamesItsKeys(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	p := loseCluster(t, "bench", "--workload=put", "--rate=50", "--duration=10m")
	wantAll(t, p.finish(1), "remove the benchmark's keys: the cluster does not respond", "del --prefix -- "+defaultPrefix)
}

func TestInterruptedSweepGivesUpOnALostClusterAndNamesItsSettings(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	wantAll(t, loseSweptCluster(t).finish(1),
		"unfinished, with ", "set flight-bytes=512KiB on it", "del --prefix -- "+defaultPrefix)
}

func TestSecondSignalAbandonsTheCleanupAndSaysWhatIsLeft(t *testing.T) {
	t.Parallel()
	p := loseSweptCluster(t)
	for deadline := time.After(patience); !strings.Contains(p.stderr.String(), "interrupted again"); {
		select {
		case <-deadline:
			t.Fatalf("further signals have no effect:\n%s", &p.stderr)
		case <-time.After(100 * time.Millisecond):
			_ = p.cmd.Process.Signal(syscall.SIGTERM) // it may have exited
		}
	}
	wantAll(t, p.finish(1), "may still be changed", ": flight-bytes=512KiB", "del --prefix -- "+defaultPrefix)
}
