package process

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"sluice/internal/testkit/external"
)

// outcome records how a test would have ended.
type outcome struct {
	testing.TB
	result string
}

func (o *outcome) end(result string) {
	o.result = result
	runtime.Goexit()
}

func (o *outcome) Fatal(...any)          { o.end("failed") }
func (o *outcome) Fatalf(string, ...any) { o.end("failed") }
func (o *outcome) Skip(...any)           { o.end("skipped") }

func TestBrokenBuildFailsAndOnlyMissingSourcesSkip(t *testing.T) {
	external.Need(t)
	t.Setenv("CI", "")
	t.Setenv("GOPROXY", "off")
	t.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -mod=mod")
	compile := func(source string) error {
		dir := t.TempDir()
		for name, text := range map[string]string{"go.mod": "module m\ngo 1.26\n", "main.go": "package main\n" + source} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return build(dir, filepath.Join(dir, "out"), ".")
	}
	for name, c := range map[string]struct {
		err  error
		want string
	}{
		"compile error": {compile("func main() { undefined() }"), "failed"},
		"no network":    {compile(`import _ "module.invalid/absent"`), "skipped"},
		"no history":    {compileRelease("0123456789012345678901234567890123456789", "VARIABLE", "", ""), "skipped"},
	} {
		o, done := &outcome{TB: t}, make(chan struct{})
		go func() {
			defer close(done)
			need(o, name, func() (string, error) { return "", c.err })
		}()
		<-done
		if o.result != c.want {
			t.Errorf("%s: the test has %s, want %s: %v", name, o.result, c.want, c.err)
		}
	}
}
