package store

import (
	"context"
	"fmt"

	"github.com/prometheus/procfs/blockdevice"

	"sluice/bench/command/flags"
	"sluice/bench/compare/store/scale"
	"sluice/bench/launch"
	"sluice/bench/launch/machine"
	"sluice/bench/load/fleet"
	"sluice/bench/process"
)

const storeUsage = `Usage: %s compare store [flags]

Runs the restart and the compaction of the scale command on Sluice and on etcd 3.7.4, and prints the ratios. The ` +
	`keys are written directly into the database. The defaults give about 8 GB. Needs Linux. ` +
	`The reads are those of the whole block device, and 0 on a file system without one.

With --life, it runs more steps, and the reads are those of the member. See go doc ./bench.`

func (c *comparison) store(ctx context.Context, args []string) error {
	var u scale.Upkeep
	f := flags.New(c.Bench+" compare store", fmt.Sprintf(storeUsage, c.Bench))
	f.IntVar(&u.Keys, "keys", 5_000_000, "`number` of keys")
	f.IntVar(&u.ValueBytes, "value-bytes", 1100, "mean size of a value in `bytes`")
	f.IntVar(&u.Revisions, "revisions", 100_000, "`number` of old revisions to compact")
	f.BoolVar(&u.Orderly, "orderly", false, "restart after an orderly stop, not as after a crash")
	cgroup := f.String("cgroup", "", "restart with a cold page cache in the cgroup with this `directory`")
	var o lifeOptions
	o.add(f)
	if err := c.parse(f, args); err != nil {
		return err
	}
	if err := o.checkFlags(f); err != nil {
		return err
	}
	if o.enabled {
		o.Keys, o.Cgroup, o.Dir = lifeKeys, *cgroup, c.dir
		if f.Given("keys") {
			o.Keys = u.Keys
		}
		return c.life(ctx, o)
	}
	if err := u.Check(); err != nil {
		return err
	}
	group := machine.Cgroup(*cgroup)
	if err := group.CheckAccess(); err != nil {
		return fmt.Errorf("--cgroup: %w", err)
	}
	var before, after blockdevice.IOStats
	u.AroundRestart = func(d *process.Daemon) (served func(), err error) {
		if *cgroup != "" {
			d.Under = group.Enter()
			err = process.Evict(d.Dir) // pages that another cgroup has cached would not count against the limit
		}
		before = process.DeviceIO(d.Dir)
		return func() { after = process.DeviceIO(d.Dir) }, err
	}
	load := fmt.Sprintf("%d keys with values of about %d bytes", u.Keys, u.ValueBytes)
	return c.each(ctx, load, func(server launch.Server) (run, error) {
		restart, compaction, err := u.Measure(ctx, server, c.dir, c.out)
		return run{Figures: []fleet.Figure{
			{Name: fmt.Sprintf("compaction of %d revisions, s", u.Revisions), Value: compaction.Wall.Seconds()},
			{Name: "restart, s", Value: restart.Wall.Seconds()},
			{Name: "restart, reads", Value: float64(after.ReadIOs - before.ReadIOs)},
			{Name: "restart, MB read", Value: float64(after.ReadSectors-before.ReadSectors) * process.SectorBytes / 1e6},
		}}, err
	})
}
