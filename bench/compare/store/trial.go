package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/bench/report/term"
	"sluice/internal/sleep"
)

const (
	rowFormat = "%-6s  %-10s  %8s  %7s  %8s  %9s  %s"
	// idleMax is how long a restarted member is observed at rest. Sluice refills its value cache meanwhile.
	idleMax       = 20 * time.Second
	writeInterval = 10 * time.Millisecond
)

// trial takes one server through all steps.
type trial struct {
	store
	direct  bool
	orderly bool // after a direct fill, the server starts and stops once more
	history int  // keys that are overwritten before the compaction
	server  launch.Server
	out     *term.Writer
	skip    []string // names of steps
	// aroundRestart, if set, is called before the restart, and its result when the member serves again.
	aroundRestart func(*process.Daemon) (served func(), err error)

	cluster  *launch.Cluster
	member   *process.Daemon // the first one
	fillTime time.Duration
	usage    map[string]launch.Usage // by reported step
}

func (t *trial) run(ctx context.Context, parent string) (err error) {
	quota := fmt.Sprint("--quota-backend-bytes=", max(3*t.databaseBytes(), 2<<30))
	flags := append([]string{quota}, t.server.Flags...)
	t.cluster, err = launch.New(launch.Config{
		Program: t.server.Program, Count: 1, Flags: flags, Parent: parent, Prefix: t.server.Name + "-",
	})
	if err != nil {
		return err
	}
	t.member, t.usage = t.cluster.Members[0], map[string]launch.Usage{}
	defer func() { err = errors.Join(err, t.cluster.Stop()) }()
	if !t.skips("replace") {
		useAutoState(t.member)
	}
	for _, step := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"fill", t.fillMember}, {"restart", t.restart}, {"defragment", t.defragment}, {"join", t.join},
		{"compact", t.compact}, {"replace", t.replace},
	} {
		if t.skips(step.name) {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, t.stepMax(step.name))
		err := launch.Explain(t.member, step.run(ctx))
		cancel()
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return nil
}

func (t *trial) skips(step string) bool {
	return slices.Contains(t.skip, step) || step == "replace" && t.server.Name == "etcd"
}

// stepMax is the time limit of a step. For most, it allows 2 ms for each key or lease, and a disk of 5 MB a second.
// Sluice paces a defragmentation and a compaction by their deadlines, so changing those limits changes the results.
func (t *trial) stepMax(step string) time.Duration {
	switch {
	case step != "defragment" && step != "compact":
		return time.Minute + time.Duration(t.keys+t.leases)*2*time.Millisecond +
			time.Duration(t.databaseBytes()/5e6)*time.Second
	case t.direct:
		return time.Minute + 20*t.fillTime
	}
	return time.Minute + 2*t.fillTime
}

func (t *trial) report(step string, u launch.Usage, note string) {
	t.usage[step] = u
	t.out.Linef(rowFormat, t.server.Name, step, fmt.Sprintf("%.2f", u.Wall.Seconds()),
		fmt.Sprintf("%.2f", u.CPU.Seconds()), fmt.Sprint(u.Resident>>20), fmt.Sprint(u.Anonymous>>20), note)
}

func (t *trial) fillMember(ctx context.Context) error {
	if err := t.member.Spawn(); err != nil {
		return err
	}
	if err := launch.AwaitRevision(ctx, t.member, 1); err != nil {
		return err
	}
	if t.direct {
		return t.fillDirectly(ctx)
	}
	u, err := launch.Measure(ctx, t.member, func(ctx context.Context) error {
		return run(ctx, launch.Address(t.member), t.grants(), t.transactions(t.keys))
	})
	if err != nil {
		return err
	}
	c, err := t.member.Connect()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // all calls have returned
	status, err := c.Status(ctx, t.member.Client)
	if err != nil {
		return err
	}
	t.fillTime = u.Wall
	t.report("fill", u, fmt.Sprintf("database %.2f GB", float64(status.DbSize)/1e9))
	return t.member.Stop()
}

// fillDirectly grants the leases, stops the member and writes the keys into its database.
func (t *trial) fillDirectly(ctx context.Context) error {
	start := time.Now()
	if err := run(ctx, launch.Address(t.member), t.grants(), padding()); err != nil {
		return err
	}
	if err := t.member.Stop(); err != nil {
		return err
	}
	size, err := t.writeRecords(ctx, t.member.Dir)
	if err != nil {
		return fmt.Errorf("write the database: %w", err)
	}
	t.fillTime = time.Since(start)
	t.out.Linef(rowFormat, t.server.Name, "fill", "-", "-", "-", "-",
		fmt.Sprintf("database %.2f GB, written directly in %.0f s", float64(size)/1e9, t.fillTime.Seconds()))
	if !t.orderly {
		return nil
	}
	if err := t.member.Spawn(); err != nil {
		return err
	}
	if err := launch.AwaitRevision(ctx, t.member, 1); err != nil {
		return err
	}
	return t.member.Stop()
}

func (t *trial) restart(ctx context.Context) (err error) {
	served := func() {}
	if t.aroundRestart != nil {
		if served, err = t.aroundRestart(t.member); err != nil {
			return err
		}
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
	_, err = t.verify(ctx, t.member)
	return err
}

// verify checks that a member has every key, and returns its revision.
func (t *trial) verify(ctx context.Context, d *process.Daemon) (int64, error) {
	c, err := d.Connect()
	if err != nil {
		return 0, err
	}
	defer func() { _ = c.Close() }() // the call has returned
	resp, err := c.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithSerializable())
	if err != nil {
		return 0, fmt.Errorf("count the keys of %s: %w", d.Name, err)
	}
	if resp.Count != int64(t.keys) {
		return 0, fmt.Errorf("member %s has %d keys, want %d", d.Name, resp.Count, t.keys)
	}
	return resp.Header.Revision, nil
}

func (t *trial) defragment(ctx context.Context) error {
	c, err := t.member.Connect()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // all calls have returned
	u, pause, err := t.measureWithWrites(ctx, func(ctx context.Context) error {
		_, err := c.Defragment(ctx, t.member.Client)
		return err
	})
	if err == nil {
		t.report("defragment", u, fmt.Sprintf("longest write pause %.3f s", pause.Seconds()))
	}
	return err
}

// measureWithWrites measures the first member during work, and also returns the longest pause of a light writer.
func (t *trial) measureWithWrites(
	ctx context.Context, work func(context.Context) error,
) (launch.Usage, time.Duration, error) {
	c, err := t.member.Connect()
	if err != nil {
		return launch.Usage{}, 0, err
	}
	defer func() { _ = c.Close() }() // the writer has returned
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	finished, pause := make(chan struct{}), make(chan time.Duration, 1)
	go func() { pause <- longestPause(ctx, c, finished) }()
	u, err := launch.Measure(ctx, t.member, work)
	close(finished)
	if err != nil {
		cancel()
	}
	longest := <-pause
	return u, longest, cmp.Or(err, ctx.Err())
}

// longestPause writes a key at intervals, until a write succeeds after finished is closed. It returns the longest
// wait for a successful write. Writes that time out are part of that wait.
func longestPause(ctx context.Context, c *clientv3.Client, finished <-chan struct{}) (longest time.Duration) {
	for since := time.Now(); ctx.Err() == nil; {
		if _, err := c.Put(ctx, "pause", ""); err == nil {
			longest, since = max(longest, time.Since(since)), time.Now().Add(writeInterval)
			select {
			case <-finished:
				return longest
			default:
			}
		}
		time.Sleep(writeInterval)
	}
	return longest
}
