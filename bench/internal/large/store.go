package large

import (
	"context"
	"fmt"

	"sluice/bench/internal/flags"
	"sluice/bench/internal/fleet"
	"sluice/bench/internal/probe"
	"sluice/bench/internal/scale"
)

const storeUsage = `Usage: %s compare store [flags]

Runs the restart and the compaction of the scale command on Sluice and on etcd 3.7.4, and prints the ratios. The ` +
	`keys are written directly into the database. The defaults give about 8 GB. Needs Linux.`

func (c *comparison) store(ctx context.Context, args []string) error {
	var u scale.Upkeep
	f := flags.New(c.Bench+" compare store", fmt.Sprintf(storeUsage, c.Bench))
	f.IntVar(&u.Keys, "keys", 5_000_000, "`number` of keys")
	f.IntVar(&u.ValueBytes, "value-bytes", 1100, "mean size of a value in `bytes`")
	f.IntVar(&u.Revisions, "revisions", 100_000, "`number` of old revisions to compact")
	if err := c.parse(f, args); err != nil {
		return err
	}
	if err := u.Check(); err != nil {
		return err
	}
	load := fmt.Sprintf("%d keys with values of about %d bytes", u.Keys, u.ValueBytes)
	return c.each(ctx, load, func(server probe.Server) (run, error) {
		restart, compaction, err := u.Measure(ctx, server, c.dir, c.out)
		return run{Figures: []fleet.Figure{
			{Name: fmt.Sprintf("compaction of %d revisions, s", u.Revisions), Value: compaction.Wall.Seconds()},
			{Name: "restart, s", Value: restart.Wall.Seconds()},
		}}, err
	})
}
