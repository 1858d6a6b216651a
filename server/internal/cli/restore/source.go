package restore

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"sluice/runtime"
)

// memberFlags describe the restored member instead of the source.
var memberFlags = []string{
	"data-dir", "wal-dir", "name", "initial-cluster", "initial-advertise-peer-urls", "initial-cluster-token",
}

// ParseSource reads --initial-restore and --initial-restore-flags. An argument in flags may be in double quotes.
// endpoint and credentials are the defaults for an archive.
func ParseSource(source, flags, endpoint, credentials string) (runtime.RestoreConfig, error) {
	if _, err := os.Stat(source); err != nil && !strings.Contains(source, "://") {
		return runtime.RestoreConfig{}, err
	}
	var o options
	f := o.flags()
	o.Archive.Endpoint, o.Archive.Credentials = endpoint, credentials
	words := csv.NewReader(strings.NewReader(strings.NewReplacer("\n", " ", "\t", " ").Replace(flags)))
	words.Comma = ' '
	args, err := words.Read()
	if err == nil || errors.Is(err, io.EOF) {
		args = slices.DeleteFunc(args, func(arg string) bool { return arg == "" })
		err = f.Parse(append(args, "--", source))
	}
	f.Visit(func(given *pflag.Flag) {
		if slices.Contains(memberFlags, given.Name) {
			err = fmt.Errorf("--%s is a setting of the member", given.Name)
		}
	})
	if err == nil && f.NArg() != 1 {
		err = fmt.Errorf("unexpected argument %q", f.Arg(0))
	}
	if err = cmp.Or(err, o.resolveBump(f), o.resolveSource(f)); err != nil {
		return runtime.RestoreConfig{}, fmt.Errorf("--initial-restore-flags: %w", err)
	}
	return o.RestoreConfig, nil
}
