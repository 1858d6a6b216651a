package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestOptions(t *testing.T) {
	for _, c := range []struct {
		args, arches []string
		message      string
	}{
		{arches: []string{"amd64", "arm64"}},
		{args: []string{"-arch=arm64"}, arches: []string{"arm64"}},
		{args: []string{"-arch=x86_64"}, message: "expected amd64 or arm64"},
		{args: []string{"amd64"}, message: `unexpected argument "amd64"`},
	} {
		var stderr strings.Builder
		o, err := parseOptions(c.args, &stderr)
		if (err != nil) != (c.message != "") || !strings.Contains(stderr.String(), c.message) {
			t.Errorf("%q: error %v and output %q, want %q", c.args, err, stderr.String(), c.message)
		}
		if err == nil && !slices.Equal(o.arches, c.arches) {
			t.Errorf("%q: architectures %q, want %q", c.args, o.arches, c.arches)
		}
	}
}

// module creates a component whose linked package is internal/copied/pkg. Each file contains "text of" and its name.
func module(t *testing.T, files ...string) component {
	t.Helper()
	root := t.TempDir()
	for _, name := range append(files, "internal/copied/pkg/pkg.go") {
		if err := writeFile(filepath.Join(root, name), []byte("text of "+name), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return component{root, []string{filepath.Join(root, "internal/copied/pkg")}}
}

func TestNoticesCoverExactlyTheLinkedCode(t *testing.T) {
	included := []string{"LICENSE.txt", "NOTICE", "internal/copied/LICENSE-MIT"}
	excluded := []string{"license.go", "unlinked/LICENSE"}
	all := slices.Concat(included, excluded)
	text, err := renderNotices(map[string]component{"example.com/m v1.0.0": module(t, all...)})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range all {
		if got := strings.Contains(string(text), "text of "+name); got != slices.Contains(included, name) {
			t.Errorf("%s included: %t\n%s", name, got, text)
		}
	}
}

func TestModuleWithoutLicenceFailsTheRelease(t *testing.T) {
	_, err := renderNotices(map[string]component{"example.com/m v1.0.0": module(t, "README.md")})
	if err == nil || !strings.Contains(err.Error(), "example.com/m v1.0.0 has no licence file") {
		t.Errorf("got %v", err)
	}
}

func TestOnlyAGoBelowTheManualsMinimumGetsAWarning(t *testing.T) {
	for goVersion, warns := range map[string]bool{
		"go1.26.9": true, goVersionMin: false, "go1.27.0": false, "devel": false,
	} {
		if got := oldGoWarning(goVersion); (got != "") != warns {
			t.Errorf("%s: got %q", goVersion, got)
		}
	}
	page, err := os.ReadFile("../../docs/security.md")
	if err != nil || !strings.Contains(string(page), "at least "+strings.TrimPrefix(goVersionMin, "go")) {
		t.Errorf("docs/security.md does not require %s: %v", goVersionMin, err)
	}
}
