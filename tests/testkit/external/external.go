// Package external prepares the tests that need more than Go: those that use a built daemon, etcd, a release, the git
// history, root or another tool.
package external

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"testing"

	"sluice/tests/testkit/longtest"
)

// Need fails the test unless it was built with the tag integration or long. The helpers that provide programs call it.
//
// It has no effect in another module, whose tests may use those helpers too.
func Need(t testing.TB) {
	t.Helper()
	if info, ok := debug.ReadBuildInfo(); !ok || info.Main.Path != "sluice" {
		return
	}
	if !longtest.Integration() {
		t.Fatal("this test needs more than Go, so its file needs the line //go:build integration || long")
	}
	ClearSettings()
	if err := dependOnSource(); err != nil {
		t.Fatal(err)
	}
}

// ClearSettings removes the caller's variables that would configure the members and clients that tests start. Only
// its first call has an effect.
var ClearSettings = sync.OnceFunc(func() {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "ETCD") || strings.HasPrefix(name, "OTEL_") {
			_ = os.Unsetenv(name) // it cannot fail on Unix
		}
	}
})

// dependOnSource makes the whole module an input of the test's cached result. go test does not see the files that a
// child process reads, such as the compiler that builds the daemon. But it records each directory that the test itself
// opens, with the size and modification time of every entry.
var dependOnSource = sync.OnceValue(func() error {
	root := startDir
	for ; ; root = filepath.Dir(root) {
		if _, err := os.Stat(filepath.Join(root, "go.mod")); err == nil {
			break
		} else if root == filepath.Dir(root) {
			return nil // the binary was not started by go test
		}
	}
	return fs.WalkDir(os.DirFS(root), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() && path == ".git" {
			return fs.SkipDir // the compiler reads neither
		}
		return nil
	})
})

// startDir is the package's directory, which go test passes in PWD. A test may change the working directory later.
var startDir = os.Getenv("PWD")
