//go:build integration || long

package guest

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"sluice/bench/programs"
	"sluice/tests/testkit/releases"
)

// host runs a bash script outside the guest, with args as $1 and so on.
func host(dir, script string, args ...string) error {
	cmd := exec.Command("bash", append([]string{"-euo", "pipefail", "-c", script, "bash"}, args...)...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return nil
}

// cached returns a directory of the user's cache, which script fills on first use.
func cached(name, script string, args ...string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "sluice-guest", name)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	partial := fmt.Sprintf("%s.%d", dir, os.Getpid())
	if err := os.MkdirAll(partial, 0o755); err != nil {
		return "", err
	}
	if err := host(partial, script, args...); err != nil {
		return "", errors.Join(err, os.RemoveAll(partial))
	}
	return dir, os.Rename(partial, dir)
}

var installTools = sync.OnceValue(func() error {
	return host(".", `
		[ "$(dpkg-query -Wf '${Status}\n' "$@" | grep -c 'ok installed')" != $# ] || exit 0
		apt-get update
		DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "$@"`,
		strings.Fields("mmdebstrap debian-archive-keyring e2fsprogs xz-utils qemu-system-x86 qemu-user socat")...)
})

// imageDir holds the guest's kernel and root file system.
var imageDir = sync.OnceValues(func() (string, error) {
	script, err := os.ReadFile("testdata/image.sh")
	if err != nil {
		return "", err
	}
	return cached(fmt.Sprintf("image-%.6x", sha256.Sum256(script)), string(script))
})

// previousDir holds the previous release, as its own release command builds it.
var previousDir = sync.OnceValues(func() (string, error) {
	return cached(releases.Latest().Commit, `
		git clone -q --no-checkout "$1" clone
		git -C clone checkout -q "$2"
		go run -C clone ./deploy/release -arch amd64 -out "$PWD"
		rm -rf clone`, programs.Root(), releases.Latest().Commit)
})

// builds is the directory of buildDir, once it exists.
var builds string

// buildDir holds the release of this tree in dist, its unpacked archives in amd64 and arm64, and the program load.
var buildDir = sync.OnceValues(func() (_ string, err error) {
	if builds, err = os.MkdirTemp("", "sluice-guest-"); err != nil {
		return "", err
	}
	return builds, host(programs.Root(), `
		if [ -n "$2" ]; then cp -r "$2/." "$1/dist"; else go run ./deploy/release -out "$1/dist"; fi
		CGO_ENABLED=0 GOARCH=amd64 GOAMD64=v1 go build -o "$1/load" ./tests/guest/internal/load
		cd "$1/dist"
		sha256sum --check SHA256SUMS
		for archive in sluice-*.tar.gz; do
			arch=$(basename "${archive##*-}" .tar.gz)
			mkdir ../$arch
			tar -xzf "$archive" -C ../$arch --strip-components=1
		done`, builds, *releaseDir)
})

func removeBuilds() { _ = os.RemoveAll(builds) }

// artifact returns the only file in one of the directories above that matches pattern.
func artifact(t *testing.T, provide func() (string, error), pattern string) string {
	t.Helper()
	must(t, installTools())
	dir, err := provide()
	must(t, err)
	matches, err := filepath.Glob(filepath.Join(dir, pattern))
	must(t, err)
	if len(matches) != 1 {
		t.Fatalf("want one %s in %s, found %q", pattern, dir, matches)
	}
	return matches[0]
}
