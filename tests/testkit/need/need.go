// Package need gives a test the programs and addresses that it needs.
//
// A test that asks for a program needs the build tag integration or long. It is skipped if the program's source is
// unavailable, except in CI. Any other failure to build a program fails the test.
package need

import (
	"fmt"
	"net"
	"os"
	"slices"
	"testing"

	"sluice/bench/programs"
	"sluice/internal/ports"
	"sluice/tests/testkit/external"
	"sluice/tests/testkit/releases"
	"sluice/tests/testkit/s3"
)

func program[T any](t testing.TB, name string, build func() (T, error)) T {
	t.Helper()
	external.Need(t)
	built, err := build()
	switch {
	case err == nil:
	case unavailable(err):
		SkipMissing(t, fmt.Errorf("%s cannot be built here: %w", name, err))
	default:
		t.Fatalf("the build of %s is broken: %v", name, err)
	}
	return built
}

// SkipMissing skips a test because a tool is unavailable. If the variable CI is set it fails the test instead,
// because CI installs every tool.
func SkipMissing(t testing.TB, reason error) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatal(reason)
	}
	t.Skip(reason)
}

// Sluice returns the daemon of this tree. Its commands inherit an environment in which they do not fall back to
// 127.0.0.1:2379, which the test does not own.
func Sluice(t testing.TB) string {
	t.Helper()
	external.Need(t)
	path, err := programs.Sluice()
	if err == nil {
		err = os.Setenv("SLUICE_DEFAULT_ENDPOINT", "") //nolint:usetesting // t.Setenv rules out parallel tests
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Oracle returns the programs of the reference etcd.
func Oracle(t testing.TB) programs.Tools {
	t.Helper()
	return program(t, "the reference etcd", programs.Oracle)
}

// Older returns the programs of etcd 3.4, 3.5 or 3.6.
func Older(t testing.TB, release string) programs.Tools {
	t.Helper()
	return program(t, "etcd "+release, func() (programs.Tools, error) { return older(release) })
}

// ConfigParser returns the program bench/oracle/parseconfig, which runs etcd's configuration parser.
func ConfigParser(t testing.TB) string {
	t.Helper()
	return program(t, "etcd's configuration parser", configParser)
}

// H2spec returns the program h2spec, or the one that the variable SLUICE_H2SPEC names.
func H2spec(t testing.TB) string {
	t.Helper()
	return program(t, "h2spec", h2spec)
}

// Kubeadm returns kubeadm and kube-apiserver. Building them takes minutes, unless the variables SLUICE_KUBEADM and
// SLUICE_KUBE_APISERVER name programs to use instead.
func Kubeadm(t testing.TB) (kubeadm, apiServer string) {
	t.Helper()
	return program(t, "kubeadm", buildKubeadm), program(t, "kube-apiserver", KubeAPIServer)
}

func release(t testing.TB, r releases.Release) string {
	t.Helper()
	return program(t, "release "+r.Version, func() (string, error) { return buildRelease(r) })
}

// FirstRelease returns the daemon of the first release.
func FirstRelease(t testing.TB) string {
	t.Helper()
	return release(t, releases.All()[0])
}

// LatestRelease returns the daemon of the latest release.
func LatestRelease(t testing.TB) string {
	t.Helper()
	return release(t, releases.Latest())
}

// Release returns the daemon of a version, such as "0.11.0".
func Release(t testing.TB, version string) string {
	t.Helper()
	all := releases.All()
	return release(t, all[slices.IndexFunc(all, func(r releases.Release) bool { return r.Version == version })])
}

// Releases returns the daemons of all releases, oldest first.
func Releases(t testing.TB) (paths []string) {
	t.Helper()
	for _, r := range releases.All() {
		paths = append(paths, release(t, r))
	}
	return paths
}

// ForEachRelease runs test with the daemon of each release, in a subtest that is named after its commit.
func ForEachRelease(t *testing.T, test func(t *testing.T, program string)) {
	for _, r := range releases.All() {
		t.Run(r.Commit[:7], func(t *testing.T) { test(t, release(t, r)) })
	}
}

// S3 starts an S3 server that is killed when the test ends.
func S3(t testing.TB) *s3.Server {
	t.Helper()
	external.Need(t)
	rclone, err := s3.Rclone()
	if err != nil {
		SkipMissing(t, err)
	}
	s, err := s3.StartServer(t.Context(), rclone, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	return s
}

// Address returns a free loopback address, as host:port, for a program that the test starts later. No other test gets
// the same port, even in another package, until the test binary exits.
func Address(t testing.TB) string {
	t.Helper()
	address, err := ports.Free()
	if err != nil {
		t.Fatal(err)
	}
	return address
}

// Port is like Address, but returns only the port.
func Port(t testing.TB) string {
	t.Helper()
	_, port, err := net.SplitHostPort(Address(t))
	if err != nil {
		t.Fatal(err)
	}
	return port
}
