//go:build long

package store

import (
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"sluice/bench/command/host"
	"sluice/bench/programs"
	"sluice/tests/testkit/need"
)

func TestATinyStoreLivesThroughEveryStep(t *testing.T) {
	need.Oracle(t)
	need.Sluice(t)
	t.Cleanup(programs.CleanUp)
	var out strings.Builder
	dir, h := t.TempDir(), host.Host{Stdout: &out, Stderr: io.Discard, Program: programs.Sluice}
	if err := Run(t.Context(), h, []string{"--life", "--keys=1000", "--dir=" + dir}); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	const figures = `( +[\d.]+){10}$`
	for pattern, want := range map[string]int{
		`^(Sluice|etcd) +(crash|stop|restart|compact|defragment|join|backup|restore)` + figures: 16,
		`^Sluice +(scrub|archive)` + figures:                                                    2,
		`^ +hash agrees`:                                                                        17,
		`^ +hash agrees on the leader and the learner`:                                          2,
		`^ +etcd has opened Sluice's data directory`:                                            1,
		`^ *\w+, s( +[\d.]+){3}$`:                                                               8,
	} {
		if got := len(regexp.MustCompile("(?m)"+pattern).FindAllString(out.String(), -1)); got != want {
			t.Errorf("%d lines match %s, want %d\n%s", got, pattern, want, &out)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
