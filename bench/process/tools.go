package process

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"sync"

	"sluice/internal/mailboxes"
)

// H2spec returns the program h2spec. The environment variable SLUICE_H2SPEC names a program to use instead.
func H2spec() (string, error) { return h2spec() }

var h2spec = sync.OnceValues(foreign{
	env: "SLUICE_H2SPEC", name: "h2spec", folder: "sluice-h2spec", version: "2.2.1",
	module: "h2spec", pkg: "github.com/summerwind/h2spec/cmd/h2spec",
}.build)

// Unavailable reports whether a program could not be provided for lack of its source, and not because its build is
// broken.
func Unavailable(err error) bool {
	return errors.Is(err, errNoHistory) || errors.Is(err, errNotInstalled) || offline.MatchString(err.Error())
}

// errNoHistory means that the source is a tarball or a shallow clone.
var errNoHistory = errors.New("the git history lacks this commit")

// errNotInstalled means that a program that cannot be built is missing.
var errNotInstalled = errors.New("it is not installed")

// offline matches what the go command prints when it cannot reach a module proxy.
var offline = regexp.MustCompile(`dial tcp|proxyconnect|module lookup disabled|TLS handshake timeout`)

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
