package lifecycle

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/command/flags"
	"sluice/bench/launch"
	"sluice/bench/load/fleet"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

const lifecycleUsage = `Usage: %s compare lifecycle [flags]

Starts three empty members at once, fills them, and replaces a follower while a client writes through all endpoints. ` +
	`The manual replacement is member remove, add and promote without pauses. Sluice then replaces the member again ` +
	`with --initial-cluster-state=auto. etcd cannot, and shows 0 there.`

const (
	lifecycleValueBytes = 4000
	// settleTime precedes a replacement, so that the strict check does not delay the manual one.
	settleTime = 6 * time.Second
	// writeTimeout is etcdctl's default.
	writeTimeout, writePause = 5 * time.Second, 5 * time.Millisecond
)

func (c *comparison) lifecycle(ctx context.Context, args []string) error {
	f := flags.New(c.Bench+" compare lifecycle", fmt.Sprintf(lifecycleUsage, c.Bench))
	keys := f.Int("keys", 250_000, "`number` of keys, with values of 4,000 bytes")
	if err := c.parse(f, args); err != nil {
		return err
	}
	if *keys < 1 {
		return errors.New("--keys must be at least 1")
	}
	load := fmt.Sprintf("Three members with %d MB of values", *keys*lifecycleValueBytes/1e6)
	return c.each(ctx, load, func(server launch.Server) (run, error) {
		figures, err := measureLifecycle(ctx, server, c.dir, *keys)
		for _, figure := range figures {
			c.out.Linef("  %s: %s", figure.Name, number(figure.Value))
		}
		return run{Figures: figures}, err
	})
}

func measureLifecycle(ctx context.Context, server launch.Server, dir string, keys int) (_ []fleet.Figure, err error) {
	auto := server.Name != "etcd"
	cfg := launch.Config{
		Program: server.Program, Count: 3, Parent: dir, Flags: slices.Concat([]string{launch.LargeQuota}, server.Flags),
	}
	if auto {
		cfg.Flags = append(cfg.Flags, launch.AutoState)
	}
	began := time.Now()
	c, err := launch.Start(ctx, cfg, nil)
	if err != nil {
		return nil, err
	}
	founding := time.Since(began)
	defer func() { err = errors.Join(err, c.Close()) }()
	if err := launch.Fill(ctx, c.Client, keys, 16, 10, func(i int) clientv3.Op {
		value := make([]byte, lifecycleValueBytes)
		_, _ = rand.Read(value) // never fails
		return clientv3.OpPut(fmt.Sprintf("key/%08d", i), string(value))
	}); err != nil {
		return nil, err
	}
	var automatic replacement
	manual, err := replaceFollower(ctx, c, func(d *process.Daemon) error { return replaceByHand(ctx, c, d) })
	if err == nil && auto {
		automatic, err = replaceFollower(ctx, c, func(d *process.Daemon) error { return d.Start(ctx) })
	}
	return []fleet.Figure{
		{Name: "founding, s", Value: founding.Seconds()},
		{Name: "manual replacement, s", Value: manual.took.Seconds()},
		{Name: "manual replacement, failed writes", Value: manual.failed},
		{Name: "automatic replacement, s", Value: automatic.took.Seconds()},
		{Name: "automatic replacement, failed writes", Value: automatic.failed},
		{Name: "automatic / manual", Value: automatic.took.Seconds() / manual.took.Seconds()},
	}, err
}

type replacement struct {
	took   time.Duration
	failed float64 // writes
}

// replaceFollower deletes a follower's data, and times replace, which returns when that member is a healthy voter.
func replaceFollower(
	ctx context.Context, c *launch.Running, replace func(*process.Daemon) error,
) (r replacement, err error) {
	d := c.Members[slices.IndexFunc(c.Members, func(d *process.Daemon) bool { return d != c.Leader })]
	d.Kill()
	if err := os.RemoveAll(d.Dir); err != nil {
		return r, err
	}
	sleep.For(ctx, settleTime)
	client, err := c.Connect()
	if err != nil {
		return r, err
	}
	defer func() { _ = client.Close() }() // all its calls have returned
	done := make(chan error, 1)
	go func(began time.Time) {
		err := replace(d)
		if err == nil {
			err = launch.AwaitVoter(ctx, d)
		}
		r.took = time.Since(began)
		done <- err
	}(time.Now())
	for len(done) == 0 && sleep.For(ctx, writePause) {
		write, cancel := context.WithTimeout(ctx, writeTimeout)
		if _, err := client.Put(write, "probe", "v"); err != nil {
			r.failed++
		}
		cancel()
	}
	err = <-done
	return r, err
}

func replaceByHand(ctx context.Context, c *launch.Running, d *process.Daemon) error {
	old, err := c.ID(ctx, d)
	if err != nil {
		return err
	}
	if _, err := c.Client.MemberRemove(ctx, old); err != nil {
		return err
	}
	if _, err := c.Client.MemberAddAsLearner(ctx, []string{d.Peer}); err != nil {
		return err
	}
	usual := d.Extra
	d.Extra = slices.Concat(usual, []string{"--initial-cluster-state=existing"})
	err = d.Spawn()
	d.Extra = usual
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	return c.Promote(ctx, d)
}
