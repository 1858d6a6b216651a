//go:build integration || long

package memory

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

const (
	// warmUp lets a restarted Sluice refill its value cache, which begins a second after the start.
	warmUp   = 4 * time.Second
	phaseMax = 10 * time.Minute
)

// peak is what one process used during its life.
type peak struct {
	phase     string
	resident  int64 // VmHWM, which the kernel tracks
	anonymous int64 // the highest sample of RssAnon
	cpu       time.Duration
}

// measure runs a shape on a new member and returns the peaks before and after the restart.
func measure(ctx context.Context, s shape, program string, flags []string) (_ []peak, err error) {
	flags = append([]string{launch.LargeQuota}, flags...)
	cluster, err := launch.New(launch.Config{Program: program, Count: 1, Flags: flags, Prefix: "sluice-memory-"})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, cluster.Stop()) }()
	d := cluster.Members[0]
	written, err := runPhase(ctx, d, "write", s.write)
	if err != nil {
		return nil, err
	}
	restarted, err := runPhase(ctx, d, "restart", func(ctx context.Context, c *clientv3.Client) error {
		if err := sleep.OrError(ctx, warmUp); err != nil {
			return err
		}
		return s.read(ctx, c)
	})
	return []peak{written, restarted}, err
}

// runPhase starts the member, runs work and stops the member.
func runPhase(
	ctx context.Context, d *process.Daemon, name string, work func(context.Context, *clientv3.Client) error,
) (p peak, err error) {
	ctx, cancel := context.WithTimeout(ctx, phaseMax)
	defer cancel()
	if err := d.Spawn(); err != nil {
		return p, err
	}
	defer d.Kill()
	u, err := launch.Measure(ctx, d, func(ctx context.Context) error { return whenReady(ctx, d, work) })
	if err != nil {
		return p, fmt.Errorf("%s: %w\n%s", name, err, d.Log())
	}
	return peak{phase: name, resident: u.Resident, anonymous: u.Anonymous, cpu: u.CPU}, d.Stop()
}

func whenReady(ctx context.Context, d *process.Daemon, work func(context.Context, *clientv3.Client) error) error {
	for {
		page, err := d.Page(ctx, "/health")
		if err == nil {
			_ = page.Close() // only the status matters
			break
		}
		if ended := sleep.OrError(ctx, 50*time.Millisecond); ended != nil {
			return errors.Join(ended, err)
		}
	}
	c, err := d.Connect()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // all calls have returned
	return work(ctx, c)
}
