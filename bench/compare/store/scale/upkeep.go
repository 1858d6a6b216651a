package scale

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/bench/report/term"
)

// keysPerLease is the proportion in the scale command's defaults.
const keysPerLease = 50

// Upkeep is the part of the scale command that every large store meets: a restart and a compaction.
type Upkeep struct {
	Keys, ValueBytes int
	Revisions        int  // that the compaction removes
	Orderly          bool // the server stops in order before the restart; otherwise its database is as after a crash
	// AroundRestart is called with the stopped member, and its result when the member serves again.
	AroundRestart func(*process.Daemon) (served func(), err error)
}

// Check validates the sizes, which come from flags.
func (u Upkeep) Check() error {
	switch {
	case u.Keys < 1 || u.Keys > keysMax:
		return fmt.Errorf("--keys must be between 1 and %d", keysMax)
	case u.ValueBytes < 0 || u.ValueBytes > valueBytesMax:
		return fmt.Errorf("--value-bytes must be between 0 and %d", valueBytesMax)
	case u.Revisions < 1 || u.Revisions > u.Keys:
		return errors.New("--revisions must be between 1 and --keys")
	}
	return nil
}

// Measure fills a member directly, in a temporary directory under parent, and prints each step to out.
func (u Upkeep) Measure(
	ctx context.Context, server launch.Server, parent string, out *term.Writer,
) (restart, compaction launch.Usage, err error) {
	t := trial{
		store:  store{keys: u.Keys, valueBytes: u.ValueBytes, leases: u.Keys / keysPerLease},
		direct: true, history: u.Revisions, server: server, out: out, skip: []string{"defragment", "join", "replace"},
		orderly: u.Orderly, aroundRestart: u.AroundRestart,
	}
	if err = CheckDisk(cmp.Or(parent, os.TempDir()), 3*t.databaseBytes()/2+512<<20); err == nil {
		printHead(out)
		err = t.run(ctx, parent)
	}
	return t.usage["restart"], t.usage["compact"], err
}
