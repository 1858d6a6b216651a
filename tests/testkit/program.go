package testkit

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"sluice/bench/programs"
	"sluice/internal/mailboxes"
	"sluice/tests/testkit/external"
)

var (
	tiny      = flag.Bool("tiny", false, "run every Sluice member with mailboxes of size 1")
	transport = flag.String("transport", "", "run every Sluice member with this --transport")
	slowLog   = flag.Bool("slow-log", false, "delay the log of every Sluice member, to find tests that read it too early")

	program    = sync.OnceValues(buildProgram)
	wrapperDir atomic.Pointer[string]
)

// Transport returns the value of -transport, which is empty by default.
func Transport() string { return *transport }

// Sluice returns the path of this tree's program.
//
// With one of the kit's flags, it is a script that adds the matching flags and then executes the program. The flags
// therefore follow the program: they reach members that join, restart, replace their flags or switch from etcd, and
// never reach etcd or an older release. A test's own flags come later and take precedence.
func Sluice(t testing.TB) string {
	t.Helper()
	external.Need(t)
	path, err := program()
	Check(t, err)
	return path
}

// Main runs a package's tests and removes the programs that were built for them. Call it last in TestMain.
func Main(m *testing.M) {
	defer CleanUp()
	external.ClearSettings()
	if !flag.Parsed() { // parsing again would undo what optional.Tests has added to -skip
		flag.Parse()
	}
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		_ = flag.Set("test.parallel", parallelTests) // the flag exists, and the value is valid
	}
	m.Run()
}

// parallelTests replaces go test's default, the number of cores. Clusters share one disk however many cores there are.
const parallelTests = "3"

// CleanUp removes the programs that were built. It is for a TestMain that cannot call [Main].
func CleanUp() {
	programs.CleanUp()
	if dir := wrapperDir.Load(); dir != nil {
		_ = os.RemoveAll(*dir) // the tests have already ended
	}
}

// wrapper passes subcommands through unchanged. A member starts with a flag or with no argument.
const wrapper = `#!%s
case "$1" in ''|-*) set -- %s "$@"; %s ;; esac
exec %s "$@"
`

// delayLog is a bash command that holds back each burst of lines on standard error.
const delayLog = `exec 2> >(while IFS= read -r line; do
	sleep 0.7
	while printf '%s\n' "$line" && read -t 0 && IFS= read -r line; do :; done
done >&2)`

// TinyMailboxes returns the flags that make every mailbox of a member hold one message.
func TinyMailboxes() (flags []string) {
	for _, name := range mailboxes.Names() {
		flags = append(flags, "--mailbox-"+name+"=1")
	}
	return flags
}

func buildProgram() (string, error) {
	daemon, err := programs.Sluice()
	var flags []string
	if *tiny {
		flags = TinyMailboxes()
	}
	if *transport != "" {
		flags = append(flags, quote("--transport="+*transport))
	}
	if err != nil || len(flags) == 0 && !*slowLog {
		return daemon, err
	}
	dir, err := os.MkdirTemp("", "sluice-testkit-")
	if err != nil {
		return "", err
	}
	wrapperDir.Store(&dir)
	path := filepath.Join(dir, "sluice")
	shell, redirect := "/bin/sh", ":"
	if *slowLog {
		shell, redirect = "/bin/bash", delayLog
	}
	// A child forked while the script is open for writing would make it busy.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return path, os.WriteFile(path, fmt.Appendf(nil, wrapper, shell, strings.Join(flags, " "), redirect, quote(daemon)), 0o700)
}

func quote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }
