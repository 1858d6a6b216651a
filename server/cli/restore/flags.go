package restore

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"go.etcd.io/etcd/client/pkg/v3/types"

	"sluice/runtime/address"
	"sluice/runtime/restore"
	"sluice/server/cli/archive"
	"sluice/server/cli/timeparse"
)

const defaultPeerURL = "http://localhost:2380"

const introduction = `Usage: sluice restore FILE --data-dir DIR [flags]
       sluice restore URL --data-dir DIR [--to-revision N | --to-time TIME] [flags]

Creates the data directory of one member of a new cluster. FILE is a file from --backup-dir or
from etcdctl snapshot save. URL is the --archive-url of the old cluster; the default is its newest
state. Keys, leases, users and roles are kept. Members and alarms are reset. The source is
verified, and existing data is never overwritten. If a restore is interrupted, run it again.

Stop all members of the old cluster first, and run the command as the member's user. It reads
neither ETCD_* variables nor a configuration file.

One member:

  sluice restore backup.db --data-dir /var/lib/sluice
  sluice restore s3://backups/prod --to-time 2030-01-01T12:00:00Z --data-dir /var/lib/sluice

Several members must agree on the new revision. Run the command on one of them without
--bump-revision: it restores nothing, and prints the AMOUNT. Then run it on each with its own --name:

  sluice restore backup.db --data-dir /var/lib/sluice --name m1 --initial-cluster-token NEW_TOKEN \
    --initial-cluster m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380 \
    --bump-revision AMOUNT

The exit status is 0 on success, 1 if the restore failed and 2 for invalid arguments.`

// options are the flags of etcdutl snapshot restore, and those for an archive.
type options struct {
	restore.Config
	peerURLs      string
	markCompacted bool
	mappingBytes  uint64
	toTime        string
}

func (o *options) addFlags(f *pflag.FlagSet) {
	f.StringVar(&o.DataDir, "data-dir", "", "Data `directory` to create (default NAME.etcd)")
	f.StringVar(&o.WALDir, "wal-dir", "", "Separate `directory` for the write-ahead log")
	f.StringVar(&o.Name, "name", "default", "`Name` of this member")
	f.StringVar(&o.InitialCluster, "initial-cluster", "",
		"All `members` of the new cluster, as NAME=URL,... (default: only this member)")
	f.StringVar(&o.peerURLs, "initial-advertise-peer-urls", "",
		"Peer `URLs` of this member (default: those in --initial-cluster, or "+defaultPeerURL+")")
	f.StringVar(&o.InitialClusterToken, "initial-cluster-token", "",
		"A `token` that was never used before. Required for several members, and random for one")
	f.Uint64Var(&o.RevisionBump, "bump-revision", 0,
		"`Amount` to add to the revision; 0 keeps it. Required for several members (default: derived from the clock)")
	f.BoolVar(&o.markCompacted, "mark-compacted", true,
		"Compact at the bumped revision, which ends old watches. false implies --bump-revision=0")
	f.Int64Var(&o.Target.Revision, "to-revision", 0, "Restore an archive up to this `revision`")
	f.StringVar(&o.toTime, "to-time", "", "Restore an archive up to this `time`, with its date and zone")
	archive.AddFlags(f, &o.Archive)
	f.BoolVar(&o.SkipHashCheck, "skip-hash-check", false,
		"Ignore the SHA-256 checksum, which a copy of member/snap/db lacks. The structure is still checked")
	f.Uint64Var(&o.mappingBytes, "initial-memory-map-size", 0,
		"`Bytes` of the database to map during the restore (default: as needed)")
	f.Duration("timeout", 0, "Ignored; accepted for compatibility with etcdutl")
	f.StringP("write-out", "w", "", "Ignored; accepted for compatibility with etcdutl")
}

// resolve validates the parsed command line, and completes o.Config.
func (o *options) resolve(f *pflag.FlagSet) (err error) {
	switch {
	case f.NArg() != 1:
		err = fmt.Errorf("expected one backup file or archive URL, got %d arguments", f.NArg())
	case o.Name == "":
		err = errors.New("--name is empty")
	case f.Changed("data-dir") && o.DataDir == "": // probably an unset shell variable
		err = errors.New("--data-dir is empty")
	case o.mappingBytes > math.MaxInt:
		err = fmt.Errorf("--initial-memory-map-size %d is too large", o.mappingBytes)
	default:
		err = cmp.Or(o.resolveBump(f), o.resolveCluster(), o.resolveSource(f, f.Arg(0)))
	}
	o.DataDir, o.MappingBytes = cmp.Or(o.DataDir, o.Name+".etcd"), int(o.mappingBytes)
	return err
}

// resolveSource tells a file from an archive, and validates the target.
func (o *options) resolveSource(f *pflag.FlagSet, source string) (err error) {
	if !archive.IsURL(source) {
		if f.Changed("to-revision") || f.Changed("to-time") || o.Archive.History != "" {
			return fmt.Errorf("%s is not a directory or URL: --to-revision, --to-time and --timeline need an archive",
				source)
		}
		o.File = source
		return nil
	}
	o.Archive.URL = source
	switch {
	case f.Changed("to-revision") && f.Changed("to-time"):
		return errors.New("use only one of --to-revision and --to-time")
	case f.Changed("to-revision") && o.Target.Revision < 1:
		return errors.New("--to-revision must be positive")
	case f.Changed("to-time"):
		o.Target.Time, err = timeparse.Fixed(o.toTime, time.Now()) // each member restores by itself
		if err != nil {
			return fmt.Errorf("--to-time %q: %w", o.toTime, err)
		}
	}
	return nil
}

// resolveBump keeps the bump and the compaction together. Turning one off also turns off the other's default.
func (o *options) resolveBump(f *pflag.FlagSet) error {
	if f.Changed("bump-revision") && f.Changed("mark-compacted") && o.markCompacted != (o.RevisionBump > 0) {
		return fmt.Errorf("--bump-revision=%d conflicts with --mark-compacted=%t: use both or neither",
			o.RevisionBump, o.markCompacted)
	}
	o.BumpByClock = o.markCompacted && !f.Changed("bump-revision")
	return nil
}

// resolveCluster validates the URLs, and derives the initial cluster and the advertised URLs from each other.
func (o *options) resolveCluster() error {
	advertised, err := types.NewURLs(strings.Split(address.UnbracketIPv4(cmp.Or(o.peerURLs, defaultPeerURL)), ","))
	if err != nil {
		return fmt.Errorf("--initial-advertise-peer-urls: %w", err)
	}
	cluster := types.URLsMap{o.Name: advertised}
	if o.InitialCluster != "" {
		if cluster, err = types.NewURLsMap(address.UnbracketIPv4(o.InitialCluster)); err != nil {
			return fmt.Errorf("--initial-cluster: %w", err)
		}
	}
	if cluster[o.Name] == nil {
		return fmt.Errorf("--initial-cluster has no member %q: set --name to one of its members", o.Name)
	}
	if o.peerURLs == "" {
		advertised = cluster[o.Name]
	}
	o.InitialCluster, o.AdvertisePeerURLs = cluster.String(), advertised.StringSlice()
	return nil
}
