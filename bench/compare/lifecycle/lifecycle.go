// Package lifecycle times the founding of a cluster, the return of a member, and its replacement by hand and by itself.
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

const about = `Starts empty members at once, and fills them. Under 500 puts of 1 KB a second, it stops a follower ` +
	`for --absence, and times it from its start until it serves a linearizable read. It then replaces a follower while ` +
	`a client writes through all endpoints. The manual replacement is member remove, add and promote without pauses. ` +
	`Sluice replaces the member again with --initial-cluster-state=auto. etcd cannot, and shows 0 there.`

const (
	valueBytesMax = 100_000 // so that a transaction of the fill fits into a request
	// settleTime precedes a replacement, so that the strict check does not delay the manual one.
	settleTime = 6 * time.Second
	// writeTimeout is etcdctl's default.
	writeTimeout, writePause = 5 * time.Second, 5 * time.Millisecond
)

type options struct {
	members, keys, valueBytes int
	absence                   time.Duration
}

// Run is the command compare lifecycle.
func Run(ctx context.Context, h host.Host, args []string) error {
	c, f := compare.New(h, "lifecycle", about)
	var o options
	f.IntVar(&o.members, "members", 3, "`number` of members")
	f.IntVar(&o.keys, "keys", 250_000, "`number` of keys")
	f.IntVar(&o.valueBytes, "value-bytes", 4000, "`size` of their values")
	f.DurationVar(&o.absence, "absence", time.Minute, "`time` for which a follower is down")
	if err := c.Parse(f, args); err != nil {
		return err
	}
	if o.members < 3 || o.members > 7 || o.keys < 1 || o.valueBytes < 1 || o.valueBytes > valueBytesMax {
		return flags.Invalid(errors.New("--members must be 3 to 7, --keys at least 1, and --value-bytes 1 to 100000"))
	}
	load := fmt.Sprintf("%d members with %d keys and %d MB of values", o.members, o.keys, o.keys*o.valueBytes/1e6)
	return c.Each(ctx, load, func(server launch.Server) (compare.Run, error) {
		figures, err := o.measure(ctx, c.Config(server, o.members, launch.LargeQuota), server.Name != "etcd")
		for _, figure := range figures {
			c.Out.Linef("  %s: %s", figure.Name, compare.Number(figure.Value))
		}
		return compare.Run{Figures: figures}, err
	})
}

// measure takes one cluster through all steps. auto says whether its members can replace themselves.
func (o options) measure(ctx context.Context, cfg launch.Config, auto bool) (_ []compare.Figure, err error) {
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
	if err := launch.Fill(ctx, leader, o.keys, 16, 10, func(i int) clientv3.Op {
		return randomPut(fmt.Sprintf("key/%08d", i), o.valueBytes)
	}); err != nil {
		return nil, err
	}
	returned, err := measureReturn(ctx, c, leader, o.absence)
	if err != nil {
		return nil, err
	}
	var automatic replacement
	manual, err := replaceFollower(ctx, c, func(d *process.Daemon) error { return replaceByHand(ctx, c, leader, d) })
	if err == nil && auto {
		automatic, err = replaceFollower(ctx, c, func(d *process.Daemon) error { return d.Start(ctx) })
	}
	return append([]compare.Figure{
		{Name: "founding, s", Value: founding.Seconds()},
		{Name: "manual replacement, s", Value: manual.took.Seconds()},
		{Name: "manual replacement, failed writes", Value: manual.failed},
		{Name: "manual replacement, leader's extra CPU s", Value: manual.leaderCPU.Seconds()},
		{Name: "automatic replacement, s", Value: automatic.took.Seconds()},
		{Name: "automatic replacement, failed writes", Value: automatic.failed},
		{Name: "automatic / manual", Value: automatic.took.Seconds() / manual.took.Seconds()},
	}, returned...), err
}

func randomPut(key string, valueBytes int) clientv3.Op {
	value := make([]byte, valueBytes)
	_, _ = rand.Read(value) // never fails
	return clientv3.OpPut(key, string(value))
}

func follower(c *launch.Cluster) *process.Daemon {
	return c.Members[slices.IndexFunc(c.Members, func(d *process.Daemon) bool { return d != c.FirstLeader })]
}

type replacement struct {
	took, leaderCPU time.Duration
	failed          float64 // writes
}

// replaceFollower deletes a follower's data, and times replace, which returns when that member is a healthy voter.
func replaceFollower(
	ctx context.Context, c *launch.Cluster, replace func(*process.Daemon) error,
) (r replacement, err error) {
	d := follower(c)
	d.Kill()
	if err := os.RemoveAll(d.Dir); err != nil {
		return r, err
	}
	usual, err := writeDuring(ctx, c, func(ctx context.Context) error { return sleep.OrError(ctx, settleTime) })
	if err != nil {
		return r, err
	}
	r, err = writeDuring(ctx, c, func(ctx context.Context) error {
		err := replace(d)
		if err != nil {
			return err
		}
		return launch.AwaitVoter(ctx, d)
	})
	// Otherwise a slower replacement would be charged for more of the client's writes.
	r.leaderCPU -= time.Duration(float64(usual.leaderCPU) * r.took.Seconds() / usual.took.Seconds())
	return r, err
}

// writeDuring measures work, while a client writes through all endpoints.
func writeDuring(ctx context.Context, c *launch.Cluster, work func(context.Context) error) (r replacement, err error) {
	client, err := c.Connect()
	if err != nil {
		return r, err
	}
	defer func() { _ = client.Close() }() // all its calls have returned
	done := make(chan error, 1)
	go func() {
		usage, err := launch.Measure(ctx, c.FirstLeader, work)
		r.took, r.leaderCPU = usage.Wall, usage.CPU
		done <- err
	}()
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
