package fleet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"sluice/bench/launch"
	"sluice/bench/load/loop"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

const (
	// absenceWrites is more than either server keeps for a follower, in entries and in log segments.
	absenceWrites = 60_000
	rushSenders   = 128
)

// place puts the members' data on their volumes, and prepares the first member's backups.
func (r *Runner) place(c *launch.Cluster) (err error) {
	if v := r.launch.Volumes; v != nil {
		for i, d := range c.Members {
			dir := filepath.Join(v.Dir(i), "member")
			d.Dir, err = filepath.Join(dir, "data"), errors.Join(err, os.RemoveAll(dir), os.Mkdir(dir, 0o700))
		}
	}
	if first := c.Members[0]; r.launch.OwnBackups && r.options.runs(NameBackup) {
		// A backup cannot be requested. One is always due, and a file in the place of its directory holds it back.
		dir := first.Dir + ".backups"
		first.Extra = slices.Concat(first.Extra, []string{"--backup-dir=" + dir, "--backup-interval=500ms"})
		err = errors.Join(err, os.MkdirAll(filepath.Dir(dir), 0o700), os.WriteFile(dir, nil, 0o600))
	}
	return err
}

// withoutLimits does preparatory work at the speed of memory.
func (t *trial) withoutLimits(work func() error) error {
	v := t.launch.Volumes
	if v == nil {
		return work()
	}
	if err := v.Limit(false); err != nil {
		return err
	}
	return errors.Join(work(), v.Limit(true))
}

// rush sends the writes of so much time of the steady load, as fast as the members take them.
func (t *trial) rush(ctx context.Context, schedules []schedule, length time.Duration) error {
	var writes []request
	for end := earliest(schedules).due + length; earliest(schedules).due < end; {
		if q := earliest(schedules).next(&record{Phase: Steady(length)}); q.verb != Get {
			writes = append(writes, q)
		}
	}
	return loop.Parallel(ctx, rushSenders, len(writes), func(ctx context.Context, i int) error {
		return (&sender{store: t.store}).send(ctx, writes[i])
	})
}

// age scatters the free pages with two compactions, and writes the history that the steady phase completes.
func (t *trial) age(ctx context.Context) error {
	schedules := t.schedules()
	for range 2 {
		if err := t.rush(ctx, schedules, t.options.History); err != nil {
			return err
		}
		if err := t.store.compact(ctx, t.store.revision()); err != nil {
			return err
		}
	}
	return t.rush(ctx, schedules, t.options.History-t.options.Period)
}

func (t *trial) defragment(ctx context.Context) error {
	client := t.store.session.Conns[0]
	_, err := client.Defragment(ctx, client.Endpoints()[0])
	return err
}

// backUp saves the first member's database beside its data: with its own backups, or else as etcdctl does.
func (t *trial) backUp(ctx context.Context) error {
	path := t.started.Members[0].Dir + ".backups"
	if !t.launch.OwnBackups {
		snapshot, err := t.store.session.Conns[0].SnapshotWithVersion(ctx)
		if err != nil {
			return err
		}
		defer func() { _ = snapshot.Snapshot.Close() }() // it was only read
		f, err := os.Create(path)
		if err != nil {
			return err
		}
		_, err = io.Copy(f, snapshot.Snapshot)
		return errors.Join(err, f.Sync(), f.Close())
	}
	err := errors.Join(os.RemoveAll(path+".taken"), os.Remove(path))
	for deadline := time.Now().Add(restartTimeout); err == nil; err = sleep.OrError(ctx, 50*time.Millisecond) {
		if saved, _ := filepath.Glob(filepath.Join(path, "*.db")); len(saved) > 0 {
			return errors.Join(os.Rename(path, path+".taken"), os.WriteFile(path, nil, 0o600))
		} else if time.Now().After(deadline) {
			return errors.New("the member has taken no backup")
		}
	}
	return err
}

// returnMember keeps the last member away until it needs a snapshot, and measures the load until it has caught up.
func (t *trial) returnMember(ctx context.Context) error {
	if err := t.started.Members[t.launch.Count-1].Stop(); err != nil {
		return err
	}
	away := <-t.started.Exits
	absence := time.Duration(absenceWrites / t.model.load(steadyPace).writes * float64(time.Second))
	if err := t.withoutLimits(func() error { return t.rush(ctx, t.schedules(), absence) }); err != nil {
		return fmt.Errorf("write while a member is away: %w", err)
	}
	d, err := t.started.Restart(away)
	if err != nil {
		return err
	}
	return t.underLoad(ctx, []Phase{{name: NameMemberReturn, work: func(t *trial, ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, restartTimeout)
		defer cancel()
		if err := launch.AwaitRevision(ctx, d, t.start); err != nil {
			return err
		}
		metrics, err := d.Scrape(ctx)
		if process.SumSamples(metrics, "etcd_network_snapshot_receive_success") > 0 {
			return nil
		}
		return errors.Join(errors.New("the member caught up without a snapshot"), err)
	}}})
}
