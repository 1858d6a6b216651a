package life

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"sluice/bench/launch"
	"sluice/bench/load/lean"
	"sluice/bench/load/loop"
	"sluice/bench/process"
	"sluice/stages/wire"
)

// paddingEntries is more than either server sends a new member from its log by default.
const paddingEntries = 30_000

// PadLog fills a member's log, so that a new member must receive a snapshot: the log does not hold the keys of a direct
// fill. It sends deletes that match no key, each of which adds an entry but no revision.
func PadLog(ctx context.Context, d *process.Daemon) error {
	next := func(_ int, _ time.Time, dst []byte) (string, []byte) {
		return "/etcdserverpb.KV/DeleteRange", wire.AppendBytesField(dst, 1, []byte("absent"))
	}
	load := lean.Load{Plan: loop.Plan{InFlight: 256, Calls: paddingEntries}, Next: next}
	return lean.Run(ctx, launch.Address(d), nil, load)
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
