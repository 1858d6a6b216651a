//go:build long

package observe

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

func TestTheStatusShowsLostTracesAndFailsOnlyForAFault(t *testing.T) {
	for name, c := range map[string]struct {
		flags []string
		want  string
		exit  int
	}{
		"the span limit": {[]string{"--trace-spans-per-second=20"}, "the span limit: raise --trace-spans-per-second", 0},
		"a silent collector": {
			[]string{"--trace-span-queue=1", "--distributed-tracing-address=" + silent(t)},
			"queue full: check the collector, or raise --trace-span-queue", 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			program := testkit.Sluice(t)
			flags := append(newReceiver(t).flags("--distributed-tracing-sampling-rate=1000000"), c.flags...)
			cluster := startOf(t, []string{program}, false, flags, nil)
			d := cluster.Members[0]
			wait.Until(t, func(ctx context.Context) error {
				for range 10 {
					if _, err := cluster.clients[d.Name].Get(ctx, "k"); err != nil {
						return err
					}
				}
				status := exec.CommandContext(ctx, program, "status", "--endpoint", d.Client)
				out, _ := status.CombinedOutput() // the exit status is checked below
				text := strings.Join(strings.Fields(string(out)), " ")
				if !strings.Contains(text, c.want) || status.ProcessState.ExitCode() != c.exit {
					return fmt.Errorf("%v:\n%s", status.ProcessState, out)
				}
				return nil
			})
		})
	}
}
