//go:build integration || long

package term

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"sluice/tests/testkit/external"
)

func TestWrappedCommandsKeepTheirWordsInAShell(t *testing.T) {
	external.Need(t)
	words := []string{
		"--endpoints", strings.Repeat("https://etcd.example.com:2379,", 8), "", "user=a b:weight=3;prefix='$x'",
		strings.Repeat(`\`, 120), strings.Repeat("é", 250), "last",
	}
	script := written(t, func(w *Writer) { w.Command(append([]string{"printf", `%s\n`}, words...)...) })
	out, err := exec.Command("/bin/sh", "-c", script).Output()
	if want := strings.Join(words, "\n") + "\n"; err != nil || string(out) != want {
		t.Errorf("%s\nprinted %q, %v; want %q", script, out, err, want)
	}
}

func TestCommandsWithControlCharactersArePrintableAndKeepTheirWords(t *testing.T) {
	external.Need(t)
	words := []string{"a\nb", "\x1b[2J'\\", "\xff\t1", strings.Repeat("\r é", 60)}
	script := written(t, func(w *Writer) {
		w.Command(append([]string{"NAME=" + words[3], "bash", "-c", `printf '%s|' "$NAME" "$@"`, "-"}, words...)...)
	})
	out, err := exec.Command("bash", "-c", script).Output()
	if want := words[3] + "|" + strings.Join(words, "|") + "|"; err != nil || string(out) != want {
		t.Errorf("%s\nprinted %q, %v; want %q", script, out, err, want)
	}
	if got := Words(Quote(words...)); !slices.Equal(got, words) {
		t.Errorf("Words gives %q, want %q", got, words)
	}
	if got := written(t, func(w *Writer) { w.Linef("in %s", "\x1b[2J") }); got != `in \x1b[2J`+"\n" {
		t.Errorf("a line is written as %q", got)
	}
}
