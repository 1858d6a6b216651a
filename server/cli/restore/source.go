package restore

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"sluice/runtime/restore"
)

// memberFlags describe the restored member instead of the source.
var memberFlags = []string{
	"data-dir", "wal-dir", "name", "initial-cluster", "initial-advertise-peer-urls", "initial-cluster-token",
}

// IsLatest reports whether --initial-restore asks for the cluster's own newest state. A file of that name goes first.
func IsLatest(source string) bool { return isKeyword(source, "latest") }

// IsNone is like IsLatest for none, which asks for an empty cluster.
func IsNone(source string) bool { return isKeyword(source, "none") }

func isKeyword(source, keyword string) bool {
	_, err := os.Lstat(source)
	return strings.TrimSpace(source) == keyword && err != nil
}

// ParseSource reads --initial-restore and --initial-restore-flags. Double quotes in flags protect spaces.
// endpoint and credentials are the defaults for an archive. For latest, the result has neither a file nor a URL.
func ParseSource(source, flags, endpoint, credentials string) (restore.Config, error) {
	latest := IsLatest(source)
	if _, err := os.Stat(source); err != nil && !latest && !strings.Contains(source, "://") {
		return restore.Config{}, err
	}
	var o options
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	f.SetOutput(io.Discard)
	f.SortFlags = false
	o.addFlags(f)
	f.BoolVar(&o.ResetRootPassword, "reset-root-password", false, "") // on several members, the salts would differ
	o.Archive.Endpoint, o.Archive.Credentials = endpoint, credentials
	args, err := splitWords(flags)
	if err == nil {
		err = f.Parse(args)
	}
	f.Visit(func(given *pflag.Flag) {
		if slices.Contains(memberFlags, given.Name) {
			err = fmt.Errorf("--%s is a setting of the member", given.Name)
		} else if latest && slices.Contains([]string{"to-revision", "to-time", "timeline", "history"}, given.Name) {
			err = fmt.Errorf("--%s needs the archive's URL in place of latest", given.Name)
		}
	})
	if err == nil && f.NArg() > 0 {
		err = fmt.Errorf("unexpected argument %q; put a value with spaces in double quotes", f.Arg(0))
	}
	if err = cmp.Or(err, o.resolveBump(f), o.resolveSource(f, source)); err != nil {
		return restore.Config{}, fmt.Errorf("--initial-restore-flags: %w", err)
	}
	if latest {
		o.File = ""
	}
	return o.Config, nil
}

var word = regexp.MustCompile(`([^\s"]|"[^"]*")+`)

func splitWords(line string) (words []string, err error) {
	if strings.Count(line, `"`)%2 == 1 {
		return nil, errors.New("a double quote is not closed")
	}
	for _, w := range word.FindAllString(line, -1) {
		words = append(words, strings.ReplaceAll(w, `"`, ""))
	}
	return words, nil
}
