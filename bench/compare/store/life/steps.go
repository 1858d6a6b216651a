package life

import (
	"context"
	"errors"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/launch"
	"sluice/internal/sleep"
)

// step is one event in the life of a store.
type step struct {
	name         string
	run          func(*trial, context.Context) error
	sluiceOnly   bool
	startsMember bool // it needs no running member
}

// steps is ordered to need few starts. The scrub and the archive each need a flag, so they come last.
var steps = []step{
	{name: "crash", run: (*trial).crash},
	{name: "restart", run: (*trial).restart},
	{name: "compact", run: (*trial).compact},
	{name: "defragment", run: (*trial).defragment},
	{name: "join", run: (*trial).join},
	{name: "backup", run: (*trial).backup},
	{name: "restore", run: (*trial).restore, startsMember: true},
	{name: "scrub", run: (*trial).scrub, sluiceOnly: true, startsMember: true},
	{name: "archive", run: (*trial).archive, sluiceOnly: true, startsMember: true},
	{name: "etcd-opens", run: (*trial).openWithEtcd, sluiceOnly: true, startsMember: true},
}

func (t *trial) crash(ctx context.Context) error {
	kill := func() error {
		t.member.Kill()
		return t.evict()
	}
	return t.measure(ctx, measurement{name: "crash", interrupt: kill, work: t.measuredStart})
}

func (t *trial) restart(ctx context.Context) error {
	stop := func(ctx context.Context, m *meter) error {
		m.watch(t.member.PID())
		return t.stop(ctx)
	}
	err := t.measure(ctx, measurement{name: "stop", interrupt: func() error { return nil }, work: stop})
	if err != nil {
		return err
	}
	if err := t.evict(); err != nil {
		return err
	}
	return t.measure(ctx, measurement{name: "restart", work: t.measuredStart})
}

func (t *trial) measuredStart(ctx context.Context, m *meter) error { return t.start(ctx, t.current, m) }

func (t *trial) compact(ctx context.Context) error {
	return t.maintain(ctx, "compact", func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Compact(ctx, t.data.compactionTarget(), clientv3.WithCompactPhysical())
		return err
	})
}

func (t *trial) defragment(ctx context.Context) error {
	return t.maintain(ctx, "defragment", func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Defragment(ctx, t.member.Client)
		return err
	})
}

// maintain measures a call whose work can outlast it. After a failure it kills the member, so that this work does not
// count towards the next step.
func (t *trial) maintain(ctx context.Context, name string, call func(context.Context, *clientv3.Client) error) error {
	c, err := t.member.Connect()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // the call has returned
	if err = t.measureMember(ctx, name, func(ctx context.Context) error { return call(ctx, c) }); err != nil {
		t.member.Kill()
	}
	return err
}

// join measures an empty learner until it serves the revision that the leader had at its start.
func (t *trial) join(ctx context.Context) error {
	c, err := t.member.Connect()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // the call has returned
	var leader *clientv3.GetResponse
	err = t.limited(ctx, func(ctx context.Context) (err error) {
		if leader, err = c.Get(ctx, "revision"); err == nil {
			t.learner, err = t.cluster.Announce(ctx, t.server.Program, true)
		}
		return err
	})
	if err != nil {
		return err
	}
	log, err := t.openLog("learner")
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the process has its own descriptor
	t.learner.Under, t.learner.Output = t.joined.Enter(), log
	t.notef("the learner serves at %s", t.learner.Client)
	learner := newMeter()
	err = t.measureMember(ctx, "join", func(ctx context.Context) error {
		if err := t.learner.Spawn(); err != nil {
			return err
		}
		learner.watch(t.learner.PID())
		return launch.AwaitRevision(ctx, t.learner, leader.Header.Revision, clientv3.WithSerializable())
	})
	u := learner.stop()
	t.notef("that is the leader; the learner: CPU %.2f s, read %.0f MB, anon. %d MiB, file %.0f MB",
		u.CPU.Seconds(), float64(u.ReadBytes)/1e6, u.AnonymousBytesMax>>20, float64(t.learner.DatabaseBytes())/1e6)
	return err
}

// removeLearner ends the learner, if there is one, and deletes its copy of the store.
func (t *trial) removeLearner(ctx context.Context) (err error) {
	d := t.learner
	if d == nil {
		return nil
	}
	d.Kill()
	d.RemoveSocket()
	if !t.member.HasExited() {
		err = t.limited(ctx, func(ctx context.Context) error { return t.cluster.Remove(ctx, d) })
	}
	t.learner, t.cluster.Members = nil, t.cluster.Members[:1]
	return errors.Join(err, os.RemoveAll(d.Dir))
}

// scrub measures the first pass, or its first ScrubTime: a pass is paced, and takes 40 minutes for 20 GB.
func (t *trial) scrub(ctx context.Context) error {
	if err := t.startWith(ctx, "--scrub-interval=1s"); err != nil {
		return err
	}
	unfinished := false
	err := t.measureMember(ctx, "scrub", func(ctx context.Context) error {
		window, cancel := context.WithTimeout(ctx, t.ScrubTime)
		defer cancel()
		err := t.awaitCount(window, "sluice_scrub_passes_total", "sluice_scrub_mismatch")
		unfinished = window.Err() != nil && ctx.Err() == nil
		if unfinished {
			return nil
		}
		return err
	})
	if unfinished {
		t.notef("the pass is UNFINISHED: the row covers only --scrub-time")
	}
	return err
}

// awaitCount returns once the member's metric done is above 0, or with an error once the metric failed is.
func (t *trial) awaitCount(ctx context.Context, done, failed string) error {
	for {
		samples, _ := t.member.Scrape(ctx) // the next attempt follows
		switch {
		case samples[failed] > 0:
			return errors.New(failed + " is above 0")
		case samples[done] > 0:
			return nil
		}
		if err := sleep.OrError(ctx, 250*time.Millisecond); err != nil {
			return err
		}
	}
}

// openWithEtcd replaces the member with etcd. This checks the format, so there is no memory limit.
func (t *trial) openWithEtcd(ctx context.Context) error {
	t.member.Program, t.flags, t.current = t.Etcd.Etcd, t.flags[:1], "" // only the quota
	if err := t.startWith(ctx); err != nil {
		return err
	}
	t.notef("etcd has opened Sluice's data directory")
	return nil
}
