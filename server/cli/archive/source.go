package archive

import (
	"os"
	"strings"

	"github.com/spf13/pflag"

	"sluice/runtime/backup/archive/replay"
)

// AddFlags adds the flags for reading an archive. The caller sets source.URL.
func AddFlags(f *pflag.FlagSet, source *replay.Source) {
	f.StringVar(&source.Endpoint, "archive-endpoint", "", "`URL` of the archive's S3 server (default: AWS)")
	f.StringVar(&source.Credentials, "archive-credentials", "",
		"AWS credentials `file`, or 'metadata' for the cloud's metadata service (default: the AWS_* variables)")
	f.StringVar(&source.IdentityFile, "identity", "", "The `file` with the age private key of an encrypted archive")
	f.StringVar(&source.History, "timeline", "",
		"The `name` of the timeline to use in place of the newest; see sluice archive list")
	f.StringVar(&source.History, "history", "", "Another `name` for --timeline")
	f.Int64Var(&source.BaseBefore, "base-before", 0,
		"Start only from a base snapshot below this `revision`; see sluice archive verify")
}

// IsURL reports whether a command's argument names an archive rather than a file.
func IsURL(arg string) bool {
	if info, err := os.Stat(arg); err == nil {
		return info.IsDir()
	}
	return strings.Contains(arg, "://")
}
