// Command stagecost saturates a cluster with puts, and divides the leader's CPU time among its stages.
//
//	go run ./bench/internal/stagecost
//	go run ./bench/internal/stagecost -cpuprofile cpu.pprof && go tool pprof -tagfocus 'stage=^apply$' cpu.pprof
//
// A stage is one goroutine, so its CPU time per put bounds the throughput on any number of cores. That rate is a
// projection: it leaves out waits for the disk, and assumes batches of the same size. A stage's helper goroutines,
// such as propose's forwarder, inherit its profiler label and count towards it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/google/pprof/profile"
	"golang.org/x/sync/errgroup"

	"sluice/bench/launch"
	"sluice/bench/load/puts"
	"sluice/bench/internal/scenario"
	"sluice/bench/report/term"
	"sluice/bench/process"
)

const connections, inFlight, valueBytes, keys = 8, 64, 256, 100000

func main() {
	count := flag.Int("members", 3, "`number` of members")
	seconds := flag.Int("seconds", 20, "`length` of the profile")
	file := flag.String("cpuprofile", "", "save the leader's CPU profile to this `file`")
	flag.Parse()
	scenario.Main("stagecost", func(ctx context.Context) error { return run(ctx, *count, *seconds, *file) })
}

func run(ctx context.Context, count, seconds int, file string) (err error) {
	if count < 1 || seconds < 1 {
		return errors.New("-members and -seconds must be at least 1")
	}
	program, err := process.Sluice()
	if err != nil {
		return err
	}
	c, err := scenario.Start(ctx, members.Config{
		Program: program, Count: count, Flags: []string{scenario.LargeQuota, "--enable-pprof"},
	}, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	result, raw, err := profileLoad(ctx, c, seconds)
	if err != nil {
		return err
	}
	p, err := profile.ParseData(raw)
	if err != nil {
		return err
	}
	w := term.NewWriter(os.Stdout)
	w.Linef("The leader of %s at %.0f puts a second: %d in flight, %d keys, %d-byte values\n",
		term.Count(count, "member"), result.Rate(), connections*inFlight, keys, valueBytes)
	w.Table(costTable(p, result.Succeeded))
	if file != "" {
		err = os.WriteFile(file, raw, 0o644)
	}
	return errors.Join(err, w.Err())
}

// profileLoad creates the keys, and then profiles the leader while it serves updates of them.
func profileLoad(ctx context.Context, c *scenario.Cluster, seconds int) (result *puts.Result, raw []byte, err error) {
	load := puts.Load{Connections: connections, InFlight: inFlight, ValueBytes: valueBytes, Keys: keys / connections}
	load.Ops = load.Keys
	if _, err := load.Run(ctx, c.URLs[:1]); err != nil {
		return nil, nil, err
	}
	load.Ops, load.Duration = 0, time.Duration(seconds)*time.Second
	var profiling errgroup.Group
	profiling.Go(func() error {
		page, err := c.Leader.Page(ctx, fmt.Sprint("/debug/pprof/profile?seconds=", seconds))
		if err != nil {
			return err
		}
		raw, err = io.ReadAll(page)
		return errors.Join(err, page.Close())
	})
	result, err = load.Run(ctx, c.URLs[:1])
	if err := errors.Join(err, profiling.Wait()); err != nil {
		return nil, nil, err
	}
	if leader, err := c.Cluster.Leader(ctx); err != nil || leader != c.Leader || result.Failed > 0 {
		return nil, nil, errors.Join(errors.New("puts failed or the leader changed; repeat on a quiet machine"), err)
	}
	return result, raw, nil
}
