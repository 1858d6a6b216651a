package cli

import (
	"os"
	"slices"
	"strings"
	"testing"

	"sluice/server/logging"
)

func TestExtraCommandIsDispatched(t *testing.T) {
	var got []string
	extra := Command{Name: "extra", Run: func(in Invocation) (int, os.Signal) {
		got = in.Args
		return 7, nil
	}}
	args := []string{"sluice", "extra", "--flag"}
	if code, _ := run(Invocation{Args: args}, []Command{extra}); code != 7 || !slices.Equal(got, args) {
		t.Errorf("exit code %d, arguments %q", code, got)
	}
}

func TestUsageListsEveryCommand(t *testing.T) {
	for _, flag := range []string{"--help", "--unknown"} {
		var out strings.Builder
		in := Invocation{Args: []string{"sluice", flag}, Streams: logging.Streams{Stdout: &out, Stderr: &out}}
		run(in, []Command{{Name: "extra", Summary: "An extra command."}})
		for _, name := range []string{"tune", "gateway", "grpc-proxy", "extra"} {
			if n := strings.Count(out.String(), "\n  sluice "+name+"\n"); n != 1 {
				t.Errorf("%s lists %s %d times", flag, name, n)
			}
		}
	}
}
