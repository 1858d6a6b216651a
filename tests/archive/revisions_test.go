//go:build long

package archive

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

func TestRandomRevisionsAreRestorableAcrossFaults(t *testing.T) {
	w := newWorld(t)
	w.start(3, "--snapshot-count=100", "--snapshot-catchup-entries=50") // members that return need a snapshot
	client := w.connect("", w.cluster.Members...)
	load := w.startLoad(client)
	killLeader := func() {
		leader := w.leader()
		leader.Kill()
		load.advance(100)
		w.check(leader.Start(w.Context()))
	}
	defragment := func() {
		for _, d := range w.cluster.Members {
			w.eventually(func(ctx context.Context) error { return errOf(client.Defragment(ctx, d.Client)) })
		}
	}
	joinAndLead := func() {
		d, err := w.cluster.Add(w.bounded(), testkit.Sluice(w), true)
		w.check(err)
		w.check(w.cluster.Promote(w.bounded(), d))
		w.moveLeader(d)
	}

	// A hash depends on the last compaction, so each one is taken before the next.
	var hashes []hash
	first := int64(2)
	for _, fault := range []func(){killLeader, defragment, killLeader, joinAndLead, killLeader} {
		fault()
		last, member := load.advance(100), w.connect("", w.leader())
		for range 4 {
			hashes = append(hashes, w.hashAt(member, first+rand.Int64N(last-first+1)))
		}
		w.eventually(func(ctx context.Context) error {
			if _, err := client.Compact(ctx, last-20); err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
				return err
			}
			after, err := client.Put(ctx, "after-compaction", "")
			if err == nil {
				first = after.Header.Revision
			}
			return err
		})
	}
	load.stop()
	w.awaitArchived(first)
	w.cluster.Kill()

	w.wantOneSoundRange()
	for _, want := range hashes {
		w.wantRestorable(want)
	}
}

func (w *world) leader() (d *process.Daemon) {
	w.Helper()
	w.eventually(func(ctx context.Context) (err error) {
		d, err = w.cluster.Leader(ctx)
		return err
	})
	return d
}

func (w *world) moveLeader(d *process.Daemon) {
	id, err := w.cluster.ID(w.bounded(), d)
	w.check(err)
	w.eventually(func(ctx context.Context) error { return errOf(w.connect("", w.leader()).MoveLeader(ctx, id)) })
}
