package benchmarks

import (
	"errors"
	"flag"
	"io"
	"strings"
	"testing"

	"sluice/bench/command"
	"sluice/bench/command/flags"
	"sluice/bench/command/host"
)

func TestBadArgumentsAreNamed(t *testing.T) {
	for args, want := range map[string]string{
		"dance":                       `unknown command "compare dance": choose from compare, compare controlplane`,
		"distance --only moon":        "unknown scenario",
		"fleet --nodes many":          "invalid --nodes",
		"fleet --etcd-start-nodes 10": "requires --nodes max",
		"fleet --stop-nodes 10":       "requires --nodes max",
		"fleet --volume huge":         "choose from standard",
		"fleet --history 1h":          "--history must be",
		"fleet --pairs 0":             "--pairs must be",
		"latency --rates 200,100":     "--rates must be ascending",
		"latency --members 0":         "--members must be",
		"store --keys 10":             "--revisions must be",
		"store --cgroup /absent":      "--cgroup: cannot write",
		"store --skip join":           "requires --life",
		"store --life --skip fill":    "choose from crash",
		"store --life --orderly":      "cannot be combined",
		"store --keys 0":              "--keys must be between 1 and",
		"stalls --only 1h":            "unknown scenario",
		"lists --duration 1ms":        "--duration must be",
		"tracing --only none":         "unknown load",
		"lifecycle --members 2":       "--members must be",
		"--only W99":                  "unknown workload",
		"--pairs -1":                  "must not be negative",
		"--quick extra":               "unexpected argument",
		"faults --run no-such-row":    "no row matches",
		"faults --run (":              "--run: ",
		"faults --beside other":       "--beside takes",
		"faults --count 0":            "--count and",
		"faults --members 4":          "--members must be",
		"faults --soak":               "not defined",
		"idle --duration 0s":          "--duration must be",
	} {
		h := host.Host{Stdout: io.Discard, Stderr: io.Discard, Commands: commands()}
		err := command.Dispatch(t.Context(), h, strings.Fields("compare "+args))
		if _, usage := errors.AsType[flags.UsageError](err); !usage || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want a usage error with %q", args, err, want)
		}
	}
}

func TestHelpListsEveryCommand(t *testing.T) {
	helpOf := func(args string) string {
		var out strings.Builder
		h := host.Host{Bench: "bench", Stdout: &out, Stderr: io.Discard, Commands: commands()}
		if err := command.Dispatch(t.Context(), h, strings.Fields(args+" --help")); !errors.Is(err, flag.ErrHelp) {
			t.Errorf("%s --help: %v", args, err)
		}
		return out.String()
	}
	top, comparisons := helpOf(""), helpOf("compare")
	for _, c := range commands() {
		if !strings.Contains(top, c.Summary) || strings.Contains(c.Name, " ") && !strings.Contains(comparisons, c.Summary) {
			t.Errorf("%s is not listed", c.Name)
		}
		if own := helpOf(c.Name); !strings.HasPrefix(own, "Usage: bench "+c.Name+" [flags]") {
			t.Errorf("%s has the help:\n%s", c.Name, own)
		}
	}
}
