package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/compare"
	"sluice/bench/compare/store/life"
	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/bench/report/term"
	"sluice/internal/sleep"
)

// idleMax is how long a restarted member is observed at rest. Sluice refills its value cache meanwhile.
const idleMax = 20 * time.Second

// trial takes one server at a time through all steps.
type trial struct {
	store
	orderly bool // after the fill, the server starts and stops once more
	history int  // keys that are overwritten before the compaction
	// aroundRestart is called before the restart, and its result when the member serves again.
	aroundRestart func(*process.Daemon) (served func(), err error)

	// The state of the latest run.
	member   *process.Daemon
	printRow func(cells ...string)
	fillTime time.Duration
	usage    map[string]launch.Usage // by reported step
}

func (t *trial) run(ctx context.Context, c *compare.Comparison, server launch.Server) (err error) {
	cluster, err := launch.New(c.Config(server, 1, fmt.Sprint("--quota-backend-bytes=", max(3*t.databaseBytes(), 2<<30))))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Stop()) }()
	t.member, t.usage = cluster.Members[0], map[string]launch.Usage{}
	t.printRow = c.Out.Stream(term.Table{
		Head: []string{"step", "time, s", "CPU, s", "resident MiB", "anonymous MiB", ""}, Keys: 1, Text: []int{5},
	}, 7, 7, 7, 8, 9, 52)
	for _, step := range []struct {
		name string
		run  func(context.Context) error
	}{{"fill", t.fill}, {"restart", t.restart}, {"compact", t.compact}} {
		ctx, cancel := context.WithTimeout(ctx, t.stepMax(step.name))
		err := launch.Explain(t.member, step.run(ctx))
		cancel()
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	c.Out.Linef("No call failed.") // one would have ended the run
	return nil
}

// stepMax is the time limit of a step. For most, it allows 2 ms for each key or lease, and a disk of 5 MB a second.
// Sluice paces a compaction by its deadline, so changing that limit changes the results.
func (t *trial) stepMax(step string) time.Duration {
	if step == "compact" {
		return time.Minute + 20*t.fillTime
	}
	return time.Minute + time.Duration(t.keys+t.leases)*2*time.Millisecond +
		time.Duration(t.databaseBytes()/5e6)*time.Second
}

func (t *trial) report(step string, u launch.Usage, note string) {
	t.usage[step] = u
	t.printRow(step, fmt.Sprintf("%.2f", u.Wall.Seconds()), fmt.Sprintf("%.2f", u.CPU.Seconds()),
		fmt.Sprint(u.Resident>>20), fmt.Sprint(u.Anonymous>>20), note)
}

// start returns when the member serves.
func (t *trial) start(ctx context.Context) error {
	if err := t.member.Spawn(); err != nil {
		return err
	}
	return launch.AwaitRevision(ctx, t.member, 1)
}

// fill grants the leases, stops the member and writes the keys into its database.
func (t *trial) fill(ctx context.Context) error {
	if err := t.start(ctx); err != nil {
		return err
	}
	start := time.Now()
	if err := run(ctx, launch.Address(t.member), t.grants()); err != nil {
		return err
	}
	if err := life.PadLog(ctx, t.member); err != nil {
		return err
	}
	if err := t.member.Stop(); err != nil {
		return err
	}
	size, err := t.writeRecords(ctx, t.member.Database())
	if err != nil {
		return fmt.Errorf("write the database: %w", err)
	}
	t.fillTime = time.Since(start)
	t.printRow("fill", "-", "-", "-", "-",
		fmt.Sprintf("database %.2f GB, written directly in %.0f s", float64(size)/1e9, t.fillTime.Seconds()))
	if !t.orderly {
		return nil
	}
	if err := t.start(ctx); err != nil {
		return err
	}
	return t.member.Stop()
}

func (t *trial) restart(ctx context.Context) error {
	served, err := t.aroundRestart(t.member)
	if err != nil {
		return err
	}
	if err := t.member.Spawn(); err != nil {
		return err
	}
	u, err := launch.Measure(ctx, t.member, func(ctx context.Context) error {
		return launch.AwaitRevision(ctx, t.member, 1)
	})
	if err != nil {
		return err
	}
	served()
	t.report("restart", u, "until the first linearizable read")
	u, err = launch.Measure(ctx, t.member, func(ctx context.Context) error {
		return sleep.OrError(ctx, min(t.fillTime, idleMax))
	})
	if err != nil {
		return err
	}
	t.report("idle", u, "after the restart")
	return t.verify(ctx)
}

// verify checks that the member has every key.
func (t *trial) verify(ctx context.Context) error {
	c, err := t.member.Connect()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // the call has returned
	resp, err := c.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithSerializable())
	if err != nil {
		return fmt.Errorf("count the keys: %w", err)
	}
	if resp.Count != int64(t.keys) {
		return fmt.Errorf("the member has %d keys, want %d", resp.Count, t.keys)
	}
	return nil
}
