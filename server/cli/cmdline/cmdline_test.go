package cmdline

import (
	"errors"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestErrorsBecomeMessagesAndExitStatuses(t *testing.T) {
	cause := errors.New("cause")
	for _, c := range []struct {
		args   string
		err    error
		code   int
		stderr string
	}{
		{"", nil, 0, ""},
		{"", cause, 1, "x: cause\n"},
		{"", errors.New("http://u:secret@host:1 \x1b"), 1, `x: http://***@host:1 \x1b` + "\n"},
		{"", UsageError{cause}, 2, "x: cause; see x --help\n"},
		{"", Exit{Code: 3, Err: cause}, 3, "x: cause\n"},
		{"", Exit{Code: 1}, 1, ""},
		{"word", nil, 2, `x: unexpected argument "word"; see x --help` + "\n"},
		{"--wrong", nil, 2, "x: unknown flag: --wrong; see x --help\n"},
		{"-user=root:secret", nil, 2, "x: unknown shorthand flag: 'u' in -user=***; see x --help\n"},
	} {
		cmd := &cobra.Command{Use: "x", Args: NoArgs, RunE: func(*cobra.Command, []string) error { return c.err }}
		var stdout, stderr strings.Builder
		code, _ := Run(t.Context(), cmd, strings.Fields(c.args), nil, &stdout, &stderr)
		if code != c.code || stderr.String() != c.stderr || stdout.Len() > 0 {
			t.Errorf("%q, %v: exit status %d, %q and %q", c.args, c.err, code, &stdout, &stderr)
		}
	}
}
