// Package scale has the command that measures a large store: filling, restart, defragmentation, a joining member,
// compaction and the replacement of a member.
package scale

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/launch"
	"sluice/bench/report/term"
)

const usage = `Usage: %s scale [flags]

Fills one member of Sluice, then one of etcd 3.7.4, and measures the filling, a restart, a defragmentation, a ` +
	`joining member and a compaction. Sluice then replaces a member under --initial-cluster-state=auto. The defaults ` +
	`give a database of about 8 GB, and need about 22 GB of disk and 12 GB of memory. All data is removed afterwards. ` +
	`Needs Linux.`

const (
	keysMax       = 1_000_000_000
	valueBytesMax = 32 << 10
)

type options struct {
	store
	dir            string
	alone          bool
	direct         bool
	historyPercent int
	sluiceFlags    []string
	skip           []string
}

// optionalSteps are those that no later step needs.
var optionalSteps = []string{"defragment", "join", "compact", "replace"}

func (o *options) addSkipped(steps string) error {
	for step := range strings.SplitSeq(steps, ",") {
		if !slices.Contains(optionalSteps, step) {
			return fmt.Errorf("choose from %s", strings.Join(optionalSteps, ", "))
		}
		o.skip = append(o.skip, step)
	}
	return nil
}

func parse(h host.Host, args []string) (o options, err error) {
	f := flags.New(h.Bench+" scale", fmt.Sprintf(usage, h.Bench))
	f.IntVar(&o.keys, "keys", 5_000_000, "`number` of keys")
	f.IntVar(&o.valueBytes, "value-bytes", 1100, "mean size of a value in `bytes`; sizes vary by half of it")
	f.IntVar(&o.leases, "leases", 100_000, "`number` of leases, each with one key while there are keys left")
	f.IntVar(&o.historyPercent, "history", 5, "`percent` of the keys to overwrite and compact; 0 skips the compaction")
	f.BoolVar(&o.direct, "direct", false, "write the keys directly into the database file; faster, but the filling "+
		"is not measured")
	f.StringVar(&o.dir, "dir", "", "create the temporary data directories in this `directory`")
	f.BoolVar(&o.alone, "alone", false, "measure only Sluice")
	f.Func("skip", "leave out these comma-separated `steps`: "+strings.Join(optionalSteps, ", "), o.addSkipped)
	extra := f.Member()
	if err := f.Read(args, h.Stdout); err != nil {
		return o, err
	}
	o.sluiceFlags = extra()
	switch {
	case o.keys < 1 || o.keys > keysMax:
		err = fmt.Errorf("--keys must be between 1 and %d", keysMax)
	case o.leases < 0 || o.leases > keysMax:
		err = fmt.Errorf("--leases must be between 0 and %d", keysMax)
	case o.valueBytes < 0 || o.valueBytes > valueBytesMax:
		err = fmt.Errorf("--value-bytes must be between 0 and %d", valueBytesMax)
	case o.historyPercent < 0 || o.historyPercent > 100:
		err = errors.New("--history must be between 0 and 100")
	}
	return o, err
}

// Run is the scale command.
func Run(ctx context.Context, h host.Host, args []string) (err error) {
	o, err := parse(h, args)
	if err != nil {
		return flags.Invalid(err)
	}
	dir, err := os.MkdirTemp(o.dir, "sluice-scale-")
	if err != nil {
		return fmt.Errorf("create a data directory: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	// The database, its copy during defragmentation or on a new member, a quarter of each to spare, and the log.
	if err := CheckDisk(dir, 5*o.databaseBytes()/2+512<<20); err != nil {
		return err
	}
	servers, err := launch.Servers(h, o.sluiceFlags, o.alone)
	if err != nil {
		return err
	}
	out := term.NewWriter(h.Stdout)
	out.Linef("%d keys with values of about %d bytes, and %d leases. Memory is the peak during each step.\n",
		o.keys, o.valueBytes, o.leases)
	printHead(out)
	var failures error
	history := int((int64(o.keys)*int64(o.historyPercent) + 99) / 100)
	for _, server := range servers {
		t := trial{store: o.store, direct: o.direct, history: history, server: server, out: out, skip: o.skip}
		if err := t.run(ctx, dir); err != nil { // the other server's results are still of use
			failures = errors.Join(failures, fmt.Errorf("%s: %w", server.Name, err))
		}
		if ctx.Err() != nil || out.Err() != nil {
			break
		}
	}
	return errors.Join(failures, out.Err())
}

func printHead(out *term.Writer) {
	out.Linef(rowFormat, "", "", "", "", "resident", "anonymous", "")
	out.Linef(rowFormat, "server", "step", "time, s", "CPU, s", "MiB", "MiB", "")
}

// CheckDisk fails if the file system of dir has fewer than the needed bytes free.
func CheckDisk(dir string, needed int64) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return fmt.Errorf("read the free space of %s: %w", dir, err)
	}
	if free := int64(fs.Bavail) * int64(fs.Bsize); free < needed {
		return fmt.Errorf("this run needs %.1f GB of disk, but %.1f GB are free\n"+
			"Choose another disk with --dir, or lower --keys or --value-bytes", float64(needed)/1e9, float64(free)/1e9)
	}
	return nil
}
