// Package lifecycle times the founding of a cluster, and the replacement of a member by hand and by itself.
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
	"sluice/bench/command/host"
	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

const about = `Starts three empty members at once, fills them, and replaces a follower while a client writes ` +
	`through all endpoints. The manual replacement is member remove, add and promote without pauses. Sluice then ` +
	`replaces the member again with --initial-cluster-state=auto. etcd cannot, and shows 0 there.`

const (
	lifecycleValueBytes = 4000
	// settleTime precedes a replacement, so that the strict check does not delay the manual one.
	settleTime = 6 * time.Second
	// writeTimeout is etcdctl's default.
	writeTimeout, writePause = 5 * time.Second, 5 * time.Millisecond
)

// Run is the command compare lifecycle.
func Run(ctx context.Context, h host.Host, args []string) error {
	c, f := compare.New(h, "lifecycle", about)
	keys := f.Int("keys", 250_000, "`number` of keys, with values of 4,000 bytes")
	if err := c.Parse(f, args); err != nil {
		return err
	}
	if *keys < 1 {
		return flags.Invalid(errors.New("--keys must be at least 1"))
	}
	load := fmt.Sprintf("Three members with %d MB of values", *keys*lifecycleValueBytes/1e6)
	return c.Each(ctx, load, func(server launch.Server) (compare.Run, error) {
		figures, err := measure(ctx, c.Config(server, 3, launch.LargeQuota), server.Name != "etcd", *keys)
		for _, figure := range figures {
			c.Out.Linef("  %s: %s", figure.Name, compare.Number(figure.Value))
		}
		return compare.Run{Figures: figures}, err
	})
}

// measure takes one cluster through all steps. auto says whether its members can replace themselves.
func measure(ctx context.Context, cfg launch.Config, auto bool, keys int) (_ []compare.Figure, err error) {
	if auto {
		cfg.Flags = append(cfg.Flags, launch.AutoState)
	}
	began := time.Now()
	c, err := launch.Start(ctx, cfg, nil)
	if err != nil {
		return nil, err
	}
	founding := time.Since(began)
	defer func() { err = errors.Join(err, c.Stop()) }()
	leader, err := c.Client(c.FirstLeader)
	if err != nil {
		return nil, err
	}
	if err := launch.Fill(ctx, leader, keys, 16, 10, func(i int) clientv3.Op {
		value := make([]byte, lifecycleValueBytes)
		_, _ = rand.Read(value) // never fails
		return clientv3.OpPut(fmt.Sprintf("key/%08d", i), string(value))
	}); err != nil {
		return nil, err
	}
	var automatic replacement
	manual, err := replaceFollower(ctx, c, func(d *process.Daemon) error { return replaceByHand(ctx, c, leader, d) })
	if err == nil && auto {
		automatic, err = replaceFollower(ctx, c, func(d *process.Daemon) error { return d.Start(ctx) })
	}
	return []compare.Figure{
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
	ctx context.Context, c *launch.Cluster, replace func(*process.Daemon) error,
) (r replacement, err error) {
	d := c.Members[slices.IndexFunc(c.Members, func(d *process.Daemon) bool { return d != c.FirstLeader })]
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

func replaceByHand(ctx context.Context, c *launch.Cluster, leader *clientv3.Client, d *process.Daemon) error {
	old, err := c.ID(ctx, d)
	if err != nil {
		return err
	}
	if _, err := leader.MemberRemove(ctx, old); err != nil {
		return err
	}
	if _, err := leader.MemberAddAsLearner(ctx, []string{d.Peer}); err != nil {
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
