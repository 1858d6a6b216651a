package tune

import (
	"strings"
	"testing"

	"sluice/runtime/settings"
)

// expect runs sluice tune, and checks its exit code and that it prints each of says, however the lines are wrapped.
func expect(t *testing.T, args []string, code int, says ...string) string {
	t.Helper()
	got, out := run(t, args...)
	for _, want := range says {
		if got != code || !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			t.Errorf("sluice tune %q: want exit code %d and %q, got %d and\n%s", args, code, want, got, out)
		}
	}
	return out
}

func TestAnInvalidArgumentChangesNoMember(t *testing.T) {
	m := remotes(t, true, nil, plain, plain)
	for _, scope := range []string{"--cluster", "--cluster=false"} {
		for _, wrong := range [][]string{{"size", "1MiB"}, {"save"}, {"--forget"}, {"--set-rule", "user=a:weight=1"}} {
			expect(t, append(wrong, scope, "--endpoint", m[0].URL, "--user=root:secret", "size=4"), 1,
				"no settings were changed")
		}
	}
	m[1].registry.Add(settings.Number("newer", settings.Messages, 0, 10, "", m[1].size.Load, m[1].size.Store))
	expect(t, []string{"--cluster", "--endpoint", m[0].URL, "--user=root:secret", "size=4", "newer=4"}, 1,
		`m1: failed: unknown setting "newer"`, "m2: failed: the command is invalid for another member")
	if m[0].size.Load() != 0 || m[1].size.Load() != 0 {
		t.Errorf("the sizes are %d and %d", m[0].size.Load(), m[1].size.Load())
	}
}
