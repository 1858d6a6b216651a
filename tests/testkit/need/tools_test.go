//go:build long

package need

import (
	"os"
	"path/filepath"
	"testing"

	"sluice/bench/programs"
	"sluice/tests/testkit/external"
)

func TestOnlyMissingSourcesAreUnavailable(t *testing.T) {
	external.Need(t)
	t.Setenv("GOPROXY", "off")
	t.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -mod=mod")
	compile := func(source string) error {
		dir := t.TempDir()
		for name, text := range map[string]string{"go.mod": "module m\ngo 1.26\n", "main.go": "package main\n" + source} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return programs.Build(dir, filepath.Join(dir, "out"), ".")
	}
	for name, c := range map[string]struct {
		err  error
		want bool
	}{
		"compile error": {compile("func main() { undefined() }"), false},
		"no network":    {compile(`import _ "module.invalid/absent"`), true},
		"no history":    {compileRelease("0123456789012345678901234567890123456789", "VARIABLE", "", ""), true},
	} {
		if c.err == nil || unavailable(c.err) != c.want {
			t.Errorf("%s: got %v, want an error with unavailable = %t", name, c.err, c.want)
		}
	}
}
