// Package programs finds or builds the programs that benchmarks and tests run: Sluice from this tree, the reference
// (etcd, etcdctl and etcdutl 3.7.4) from the module in bench/oracle, and the tools in tests/tools. The daemon does not
// link it.
package programs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
)

// Tools are the paths of the reference's programs.
type Tools struct{ Etcd, Etcdctl, Etcdutl string }

// OracleVersion names the cache folder: a new version builds anew.
const OracleVersion = "3.7.4"

var (
	oracle = sync.OnceValues(buildOracle)
	sluice = sync.OnceValues(buildSluice)
)

// Oracle returns the reference's programs, building them into the user's cache folder the first time.
// An environment variable SLUICE_ETCD names a folder that already has them.
func Oracle() (Tools, error) { return oracle() }

// Sluice returns the daemon of this tree, built once per process into a temporary folder. An environment
// variable SLUICE_PROGRAM names another program to put in its place: a test that fails for the reference
// too, where the reference is right, is a wrong test.
func Sluice() (string, error) { return sluice() }

// CleanUp removes the daemon that Sluice has built, when nobody will start it any more.
func CleanUp() {
	if dir := built.Load(); dir != nil {
		os.RemoveAll(*dir)
	}
}

// Root returns the top folder of this module's source.
func Root() string {
	_, file, _, _ := runtime.Caller(0)
	if !filepath.IsAbs(file) { // built with -trimpath; a test runs in its package's directory
		for dir, _ := os.Getwd(); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			if _, err := os.Stat(filepath.Join(dir, "bench", "programs")); err == nil {
				return dir
			}
		}
	}
	return filepath.Dir(filepath.Dir(filepath.Dir(file)))
}

func buildOracle() (Tools, error) {
	dir := os.Getenv("SLUICE_ETCD")
	if dir == "" {
		cache, err := os.UserCacheDir()
		if err != nil {
			return Tools{}, fmt.Errorf("find a folder for the reference: %w", err)
		}
		dir = filepath.Join(cache, "sluice-oracle", OracleVersion)
	}
	t := Tools{filepath.Join(dir, "etcd"), filepath.Join(dir, "etcdctl"), filepath.Join(dir, "etcdutl")}
	err := Provide(dir, "bench/oracle", map[string]string{
		"etcd":    "go.etcd.io/etcd/" + "server/v3",
		"etcdctl": "go.etcd.io/etcd/etcdctl/v3",
		"etcdutl": "go.etcd.io/etcd/etcdutl/v3",
	})
	if errors.Is(err, ErrNoSource) {
		err = errors.New("this command builds etcd, which needs Sluice's source and Go\n" +
			"Use 'go run ./bench' in a checkout, or set SLUICE_ETCD to a directory that contains etcd, etcdctl and " +
			"etcdutl. To measure an etcd cluster that is already running, use 'bench --endpoints URLS'")
	}
	return t, err
}

// Provide builds those of the programs, names with their packages, that dir does not have, from the module in a folder
// below Root. A folder that has them all is only read: who names it may have no right to write there.
func Provide(dir, module string, programs map[string]string, flags ...string) error {
	return ProvideWith(dir, programs, func(out, pkg string) error {
		return Build(filepath.Join(Root(), module), out, pkg, flags...)
	})
}

// ProvideWith is like Provide, and calls compile to build each missing program.
func ProvideWith(dir string, programs map[string]string, compile func(out, pkg string) error) error {
	if missing, err := lacks(dir, programs); err != nil || !missing {
		return err
	}
	lock, err := lockDir(dir) // one builder at a time: several packages' tests come here at once
	if err != nil {
		return err
	}
	defer lock.Close()
	for name, pkg := range programs {
		if missing, err := lacks(dir, map[string]string{name: pkg}); err != nil {
			return err
		} else if !missing {
			continue
		}
		// Built aside and renamed, so that a build that is broken off leaves no half a program.
		path := filepath.Join(dir, name)
		aside := fmt.Sprintf("%s.%d", path, os.Getpid())
		if err := compile(aside, pkg); err != nil {
			return err
		}
		if err := os.Rename(aside, path); err != nil {
			return fmt.Errorf("keep a program: %w", err)
		}
	}
	return nil
}

// lacks says whether dir does not have one of the programs.
func lacks(dir string, programs map[string]string) (bool, error) {
	for name := range programs {
		if _, err := os.Stat(filepath.Join(dir, name)); errors.Is(err, fs.ErrNotExist) {
			return true, nil
		} else if err != nil {
			return false, fmt.Errorf("look for a program: %w", err)
		}
	}
	return false, nil
}

// built is the folder of the daemon that Sluice has built: written once by buildSluice, read by CleanUp.
var built atomic.Pointer[string]

func buildSluice() (string, error) {
	if program := os.Getenv("SLUICE_PROGRAM"); program != "" {
		return program, nil
	}
	dir, err := os.MkdirTemp("", "sluice-build-")
	if err != nil {
		return "", fmt.Errorf("make a folder for the daemon: %w", err)
	}
	built.Store(&dir)
	path := filepath.Join(dir, "sluice")
	return path, buildDaemon(path)
}

// ErrNoSource is returned when a program must be built, but Go or this module's source is missing.
var ErrNoSource = errors.New("building needs Sluice's source and Go")

// Build compiles pkg of the module in dir into the file out. args are flags of go build.
func Build(dir, out, pkg string, args ...string) error {
	_, noGo := exec.LookPath("go")
	if _, noDir := os.Stat(dir); noGo != nil || noDir != nil || !filepath.IsAbs(dir) { // relative after -trimpath
		return fmt.Errorf("build %s: %w", pkg, ErrNoSource)
	}
	cmd := exec.Command("go", append(append([]string{"build", "-o", out}, args...), pkg)...)
	cmd.Dir = dir
	if text, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", pkg, err, text)
	}
	return nil
}
