//go:build integration || long

package builtin

import (
	"os/exec"
	"strings"
	"testing"

	"sluice/bench/report/term"
	"sluice/tests/testkit/external"
)

func TestPrintedDeleteKeepsItsPrefixInAShell(t *testing.T) {
	external.Need(t)
	for _, prefix := range []string{"/team&bench/x/", "-a b;'$c'*/", "/" + strings.Repeat("long name/", 30)} {
		s := Session{Prefix: prefix, Etcdctl: []string{"printf", `%s\n`}}
		var printed strings.Builder
		term.NewWriter(&printed).Linef("%s", s.Removal()) // as errors are printed
		_, script, _ := strings.Cut(printed.String(), "\n")
		out, err := exec.Command("/bin/sh", "-c", script).Output()
		if want := "del\n--prefix\n--\n" + prefix + "\n"; err != nil || string(out) != want {
			t.Errorf("%s\nprinted %q, %v; want %q", script, out, err, want)
		}
	}
	s := Session{Prefix: "/team\n/x/", Etcdctl: []string{"etcdctl"}}
	if got := s.Removal(); got != `They have the prefix "/team\n/x/"` {
		t.Error(got)
	}
}
