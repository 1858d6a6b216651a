package process

import (
	"fmt"
	"os"
	"sync"
	"testing"
)

// NeedOracle returns the reference's programs to a test. Where they cannot be built, as without a network to fetch
// their modules from, the test is skipped with the reason, unless CI asks for it.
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
	made, err := build()
	if err != nil {
		SkipMissing(t, fmt.Errorf("%s cannot be built here: %w", name, err))
	}
	return made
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

// NeedSluice returns the daemon of this tree to a test. Its commands inherit an environment in which they do not fall
// back to 127.0.0.1:2379, which the test does not own.
func NeedSluice(t testing.TB) string {
	t.Helper()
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
	return []string{
		"propose", "system", "replicate", "persist", "apply", "watch", "expire", "backend", "peer-control", "peer-log",
	}
}

// TinyMailboxes are the flags that make every mailbox of a daemon hold one message.
func TinyMailboxes() (flags []string) {
	for _, name := range Mailboxes() {
		flags = append(flags, "--mailbox-"+name+"=1")
	}
	return flags
}
