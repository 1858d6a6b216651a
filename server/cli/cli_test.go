package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"sluice/server/cli/cmdline"
	"sluice/server/daemon"
	"sluice/server/logging"
)

// extraCommand returns a command that records its arguments and exits with 7.
func extraCommand(name string, got *[]string) []daemon.Command {
	return []daemon.Command{func() *cobra.Command {
		return &cobra.Command{Use: name, DisableFlagParsing: true, RunE: func(_ *cobra.Command, args []string) error {
			*got = args
			return cmdline.Exit{Code: 7}
		}}
	}}
}

func TestExtraCommandIsDispatched(t *testing.T) {
	var got []string
	args := []string{"sluice", "extra", "--flag"}
	if code, _ := run(Invocation{Args: args}, extraCommand("extra", &got)); code != 7 || !slices.Equal(got, args[2:]) {
		t.Errorf("exit code %d, arguments %q", code, got)
	}
}

func TestUsageListsEveryCommand(t *testing.T) {
	for _, flag := range []string{"--help", "--unknown"} {
		var out strings.Builder
		in := Invocation{Args: []string{"sluice", flag}, Streams: logging.Streams{Stdout: &out, Stderr: &out}}
		run(in, extraCommand("extra", nil))
		for _, name := range []string{"tune", "gateway", "grpc-proxy", "extra"} {
			if n := strings.Count(out.String(), "\n  sluice "+name+"\n"); n != 1 {
				t.Errorf("%s lists %s %d times", flag, name, n)
			}
		}
	}
}
