// Package store measures the restart and the compaction of one member with millions of keys.
//
// The keys are written directly into the database, and one in 50 has a lease. The restart is as after a crash, or with
// --orderly after an orderly stop. With --cgroup, it is cold and under that cgroup's memory limit. One client puts
// without a pause before and during the compaction. A failed put or a missing key ends the run.
//
// Package life has the method of --life.
package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/prometheus/procfs/blockdevice"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/compare"
	"sluice/bench/compare/store/life"
	"sluice/bench/launch"
	"sluice/bench/launch/machine"
	"sluice/bench/process"
)

const about = `Restarts and compacts one large member on Sluice and on etcd 3.7.4, and prints the ratios. The ` +
	`keys are written directly into the database. The defaults give about 8 GB. Needs Linux. ` +
	`The reads are those of the whole block device, and 0 on a file system without one.

With --life, it runs more steps, and the reads are those of the member. See go doc ./bench/compare/store/life.`

const (
	keysMax       = 1_000_000_000
	valueBytesMax = 32 << 10
	keysPerLease  = 50
)

// Run is the command compare store.
func Run(ctx context.Context, h host.Host, args []string) error {
	var t trial
	c, f := compare.New(h, "store", about)
	f.IntVar(&t.keys, "keys", 5_000_000, "`number` of keys")
	f.IntVar(&t.valueBytes, "value-bytes", 1100, "mean size of a value in `bytes`")
	f.IntVar(&t.history, "revisions", 100_000, "`number` of old revisions to compact")
	f.BoolVar(&t.orderly, "orderly", false, "restart after an orderly stop, not as after a crash")
	cgroup := f.String("cgroup", "", "restart with a cold page cache in the cgroup with this `directory`")
	var o lifeOptions
	o.add(f)
	if err := c.Parse(f, args); err != nil {
		return err
	}
	if err := o.checkFlags(f); err != nil {
		return flags.Invalid(err)
	}
	if o.enabled {
		o.Keys, o.Cgroup, o.Dir = lifeKeys, *cgroup, c.Dir
		if f.Given("keys") {
			o.Keys = t.keys
		}
		return runLife(ctx, c, o)
	}
	if err := t.checkSizes(); err != nil {
		return flags.Invalid(err)
	}
	t.leases = t.keys / keysPerLease
	group := machine.Cgroup(*cgroup)
	if err := group.CheckAccess(); err != nil {
		return flags.Invalid(fmt.Errorf("--cgroup: %w", err))
	}
	if err := life.CheckDisk(cmp.Or(c.Dir, os.TempDir()), 3*t.databaseBytes()/2+512<<20); err != nil {
		return err
	}
	var before, after blockdevice.IOStats
	t.aroundRestart = func(d *process.Daemon) (served func(), err error) {
		if *cgroup != "" {
			d.Under = group.Enter()
			err = process.Evict(d.Dir) // pages that another cgroup has cached would not count against the limit
		}
		before = process.DeviceIO(d.Dir)
		return func() { after = process.DeviceIO(d.Dir) }, err
	}
	load := fmt.Sprintf("%d keys with values of about %d bytes", t.keys, t.valueBytes)
	return c.Each(ctx, load, func(server launch.Server) (compare.Run, error) {
		err := t.run(ctx, c, server)
		return compare.Run{Figures: []compare.Figure{
			{Name: fmt.Sprintf("compaction of %d revisions, s", t.history), Value: t.usage["compact"].Wall.Seconds()},
			{Name: "restart, s", Value: t.usage["restart"].Wall.Seconds()},
			{Name: "restart, reads", Value: float64(after.ReadIOs - before.ReadIOs)},
			{Name: "restart, MB read", Value: float64(after.ReadSectors-before.ReadSectors) * process.SectorBytes / 1e6},
		}}, err
	})
}

func (t *trial) checkSizes() error {
	switch {
	case t.keys < 1 || t.keys > keysMax:
		return fmt.Errorf("--keys must be between 1 and %d", keysMax)
	case t.valueBytes < 0 || t.valueBytes > valueBytesMax:
		return fmt.Errorf("--value-bytes must be between 0 and %d", valueBytesMax)
	case t.history < 1 || t.history > t.keys:
		return errors.New("--revisions must be between 1 and --keys")
	}
	return nil
}
