package scale

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/launch"
	"sluice/bench/process"
)

// join adds a learner, and removes it once it has caught up.
func (t *trial) join(ctx context.Context) error {
	learner, err := t.cluster.Announce(ctx, t.server.Program, true)
	if err != nil {
		return err
	}
	if err := t.catchUp(ctx, "join", learner, false); err != nil {
		return err
	}
	err = t.cluster.Remove(ctx, learner)
	learner.Kill() // the cluster forgets it even if Remove fails
	learner.RemoveSocket()
	return errors.Join(err, os.RemoveAll(learner.Dir)) // the later steps need the space
}

// replace starts an empty member at the address of a listed one. The leader removes the old ID, adds the new one, sends
// the database and promotes the member. The old ID is a learner's: removing a dead voter takes two live ones, and so a
// third copy of the database.
func (t *trial) replace(ctx context.Context) error {
	d, err := t.cluster.Announce(ctx, t.server.Program, true)
	if err != nil {
		return err
	}
	old, err := t.cluster.ID(ctx, d)
	if err != nil {
		return err
	}
	useAutoState(d)
	if err := t.catchUp(ctx, "replace", d, true); err != nil {
		return err
	}
	id, err := t.cluster.ID(ctx, d)
	if err == nil && id == old {
		err = fmt.Errorf("member %s was not replaced: it still has the ID %x", d.Name, old)
	}
	return err
}

func useAutoState(d *process.Daemon) {
	d.Joining, d.Extra = false, slices.Concat(d.Extra, []string{launch.AutoState})
}

// catchUp starts d, and measures until it serves the first member's revision, as a voter if that is set. The writes are
// necessary: etcd does not become ready after a snapshot until another entry follows.
func (t *trial) catchUp(ctx context.Context, step string, d *process.Daemon, voter bool) error {
	revision, err := t.verify(ctx, t.member)
	if err != nil {
		return err
	}
	if err := d.Spawn(); err != nil {
		return err
	}
	var received launch.Usage
	sent, pause, err := t.measureWithWrites(ctx, func(ctx context.Context) (err error) {
		received, err = launch.Measure(ctx, d, func(ctx context.Context) error {
			if err := launch.AwaitRevision(ctx, d, revision, clientv3.WithSerializable()); err != nil || !voter {
				return err
			}
			return launch.AwaitVoter(ctx, d)
		})
		return launch.Explain(d, err)
	})
	if err != nil {
		return err
	}
	until := "has caught up"
	if voter {
		until = "votes"
	}
	t.report(step, received, "the new member, until it "+until)
	t.report(step, sent, fmt.Sprintf("the leader; longest write pause %.3f s", pause.Seconds()))
	_, err = t.verify(ctx, d)
	return err
}
