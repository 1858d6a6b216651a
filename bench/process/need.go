package process

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"sluice/internal/mailboxes"
	"sluice/internal/testkit/external"
)

// NeedOracle returns the reference's programs to a test. If their modules cannot be downloaded, the test is skipped,
// except in CI. Any other failure to build them fails the test.
func NeedOracle(t testing.TB) Tools {
	t.Helper()
	return need(t, "the reference etcd", Oracle)
}

// NeedH2spec returns the program h2spec to a test, as NeedOracle the reference's. An environment variable
// SLUICE_H2SPEC names a program to take instead.
func NeedH2spec(t testing.TB) string {
	t.Helper()
	return need(t, "h2spec", h2spec)
}

var h2spec = sync.OnceValues(foreign{
	env: "SLUICE_H2SPEC", name: "h2spec", folder: "sluice-h2spec", version: "2.2.1",
	module: "h2spec", pkg: "github.com/summerwind/h2spec/cmd/h2spec",
}.build)

func need[T any](t testing.TB, name string, build func() (T, error)) (made T) {
	t.Helper()
	external.Need(t)
	made, err := build()
	switch {
	case err == nil:
	case errors.Is(err, errNoHistory) || errors.Is(err, errNotInstalled) || offline.MatchString(err.Error()):
		SkipMissing(t, fmt.Errorf("%s cannot be built here: %w", name, err))
	default:
		t.Fatalf("the build of %s is broken: %v", name, err)
	}
	return made
}

// errNoHistory means that the source is a tarball or a shallow clone.
var errNoHistory = errors.New("the git history lacks this commit")

// errNotInstalled means that a program that cannot be built is missing.
var errNotInstalled = errors.New("it is not installed")

// offline matches what the go command prints when it cannot reach a module proxy.
var offline = regexp.MustCompile(`dial tcp|proxyconnect|module lookup disabled|TLS handshake timeout`)

// SkipMissing skips a test because a tool is unavailable. If the variable CI is set it fails the test instead,
// because CI installs every tool.
func SkipMissing(t testing.TB, reason error) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatal(reason)
	}
	t.Skip(reason)
}

// NeedSluice returns the daemon of this tree to a test. Its commands inherit an environment in which they do not fall
// back to 127.0.0.1:2379, which the test does not own.
func NeedSluice(t testing.TB) string {
	t.Helper()
	external.Need(t)
	program, err := Sluice()
	if err == nil {
		err = os.Setenv("SLUICE_DEFAULT_ENDPOINT", "") //nolint:usetesting // t.Setenv rules out parallel tests
	}
	if err != nil {
		t.Fatal(err)
	}
	return program
}

// Mailboxes are the names of the daemon's mailboxes, as in --mailbox-NAME.
func Mailboxes() []string {
	var names []string
	for box := range mailboxes.All() {
		if name, ok := strings.CutPrefix(box.Capacity, "mailbox-"); ok && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// TinyMailboxes are the flags that make every mailbox of a daemon hold one message.
func TinyMailboxes() (flags []string) {
	for _, name := range Mailboxes() {
		flags = append(flags, "--mailbox-"+name+"=1")
	}
	return flags
}
