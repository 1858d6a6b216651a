// Package mutation builds programs with changed source files, to show that a test notices a removed safeguard.
package mutation

import (
	"bytes"
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
)

// Change replaces a text in a file, whose path is relative to the repository.
type Change struct{ File, Old, New string }

// Overlay writes the changed files, and returns the argument for the go command's -overlay flag. It fails unless each
// old text occurs exactly once. The test must be two directories below the top of the repository.
func Overlay(t *testing.T, changes ...Change) string {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	replaced := map[string]string{}
	for _, c := range changes {
		original, err := filepath.Abs(filepath.Join("..", "..", c.File))
		check(err)
		source, err := os.ReadFile(cmp.Or(replaced[original], original))
		check(err)
		if n := bytes.Count(source, []byte(c.Old)); n != 1 {
			t.Fatalf("%s contains %q %d times, want once: update the mutant", c.File, c.Old, n)
		}
		replaced[original] = filepath.Join(t.TempDir(), "mutant.go")
		check(os.WriteFile(replaced[original], bytes.Replace(source, []byte(c.Old), []byte(c.New), 1), 0o600))
	}
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	text, err := json.Marshal(map[string]map[string]string{"Replace": replaced})
	check(err)
	check(os.WriteFile(overlay, text, 0o600))
	return overlay
}
