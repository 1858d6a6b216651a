// Package stalls compares Sluice with etcd on three members whose volumes stall independently. It needs root, Linux
// and a quiet machine.
//
//	go run ./bench compare stalls
//	go run ./bench compare stalls --only random --pairs 40 --seed 2
//
// # Volumes
//
// Each member has its own standard volume of the model in tests/tools/volume: ext4 on a block device. A stall holds
// every request to that device, so it affects the log, the database and the file system's journal. Reads stall only if
// they miss the page cache, which holds this small database. The programs and their output are not on the volumes.
//
// # Load
//
// Each member has a client that uses no other member, like an API server under kubeadm. Together they send 100 puts of
// 1.5 KB, 100 linearizable reads and 30 lease renewals a second, without waiting for responses. Each also watches all
// puts. Latency counts from when a call was due, and a watch delay from when its put was due. A failed call counts with
// the time until it failed, and is also reported.
//
// # Scenarios
//
// Both clusters keep running, and take turns in ABBA order. The turns of a pair have the same stalls, by role: leader,
// first follower and second follower. --together runs the two turns at once. That halves the time, but the clusters
// then compete for the cores.
//
// In random, each volume stalls for 300 ms at a random time in each turn of 6 s. Two volumes stall together for
// about 0.7 % of the time, when no server can commit. That is close to 1 %, so the p99 of one turn says little.
// The p99 is therefore taken over all turns, and its interval comes from resampling the pairs. The report has the share
// of time without a quorum that the seed gave.
//
// The other scenarios stall one volume once per turn. They count the calls that were due during the stall, except in
// its last 100 ms. A call has waited if it took 100 ms or more.
package stalls

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/compare"
	"sluice/bench/launch/volumes"
	"sluice/bench/load/loop"
	"sluice/bench/stats"
)

// single is a scenario with one stall per turn. The zero value stands for the random stalls.
type single struct {
	length time.Duration
	pairs  int // for each role
}

var scenarios = []flags.Scenario[single]{
	{Name: "random", About: "each volume stalls for 300 ms, a twentieth of the time"},
	{Name: "600ms", About: "one volume stalls for 600 ms", Load: single{600 * time.Millisecond, 3}},
	{Name: "2s", About: "one volume stalls for 2 s", Load: single{2 * time.Second, 1}},
	{Name: "30s", About: "one volume stalls for 30 s", Load: single{30 * time.Second, 1}},
}

const about = `Measures the latency of three members whose volumes stall independently, on Sluice and on etcd ` +
	`3.7.4. --control takes the place of etcd. --pairs counts the turns with random stalls; fewer than the default ` +
	`give no interval. Needs root and Linux. See go doc ./bench/compare/stalls.`

// comparison is one invocation.
type comparison struct {
	*compare.Comparison
	seed     uint64
	together bool

	clusters [2]*cluster // Sluice and the other
}

// Run is the command compare stalls.
func Run(ctx context.Context, h host.Host, args []string) (err error) {
	shared, f := compare.New(h, "stalls", about)
	c := &comparison{Comparison: shared}
	c.Pairs = stats.IntervalRoundsMin
	only := f.String("only", "", "comma-separated `scenarios`: random, 600ms, 2s or 30s (default all)")
	f.Uint64Var(&c.seed, "seed", 1, "`seed` of the random stalls")
	f.BoolVar(&c.together, "together", false, "run the two turns of a pair at once")
	if err := c.Parse(f, args, "alone", "json"); err != nil {
		return err
	}
	chosen, err := flags.Select(scenarios, *only, "scenario")
	if err != nil {
		return flags.Invalid(err)
	}
	c.Alone = c.Control != ""
	servers, err := c.Servers()
	if err != nil {
		return err
	}
	for side, server := range servers {
		var model *volumes.Model
		if model, err = volumes.Mount("standard", c.Dir, memberCount); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, model.Unmount()) }()
		if c.clusters[side], err = startCluster(ctx, server.Name, c.Config(server, memberCount), model); err != nil {
			return fmt.Errorf("start %s: %w", server.Name, err)
		}
		defer func() { err = errors.Join(err, c.clusters[side].Stop()) }()
	}
	if _, err := c.pair(ctx, []int{0, 1}, schedule{length: warmUp}); err != nil {
		return fmt.Errorf("warm up: %w", err)
	}
	for _, s := range chosen {
		c.Out.Linef("\n%s: %s", s.Name, s.About)
		if s.Load.length == 0 {
			err = c.random(ctx)
		} else {
			err = c.single(ctx, s.Load)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
	}
	return c.Out.Err()
}

// pair runs one turn on each side, in the given order.
func (c *comparison) pair(ctx context.Context, sides []int, s schedule) (turns [2]turn, err error) {
	atOnce := 1
	if c.together {
		atOnce = len(sides)
	}
	err = loop.Parallel(ctx, atOnce, len(sides), func(ctx context.Context, i int) (err error) {
		cluster := c.clusters[sides[i]]
		if turns[sides[i]], err = cluster.runTurn(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", cluster.name, err)
		}
		return nil
	})
	return turns, err
}

func (c *comparison) random(ctx context.Context) error {
	var sides [2][]turn
	var noQuorum time.Duration
	for n, order := range stats.Rounds(c.Pairs, 0, 1) {
		s := randomSchedule(c.seed, n)
		turns, err := c.pair(ctx, order, s)
		if err != nil {
			return err
		}
		sides[0], sides[1] = append(sides[0], turns[0]), append(sides[1], turns[1])
		noQuorum += s.withoutQuorum()
	}
	share := noQuorum.Seconds() / (randomTurn.Seconds() * float64(c.Pairs))
	reportRandom(c.Out, c.clusters[1].name, sides, share)
	return nil
}

func (c *comparison) single(ctx context.Context, load single) error {
	printRow := startSingleTable(c.Out)
	for role, name := range []string{"leader", "follower"} {
		s := singleSchedule(role, load.length)
		var sides [2][]turn
		for _, order := range stats.Rounds(load.pairs, 0, 1) {
			turns, err := c.pair(ctx, order, s)
			if err != nil {
				return err
			}
			sides[0], sides[1] = append(sides[0], turns[0]), append(sides[1], turns[1])
		}
		for side, turns := range sides {
			reportSingle(printRow, name, c.clusters[side].name, s.stalls[0], turns)
		}
	}
	return nil
}
