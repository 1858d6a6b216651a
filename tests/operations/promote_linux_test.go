//go:build integration || long

package operations

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// voterAndLearner is a sole voter, and a learner that has caught up on a log of which 15 entries are less than a tenth.
type voterAndLearner struct {
	client  *clientv3.Client // of the voter
	learner *process.Daemon
	id      uint64
}

func startVoterAndLearner(t *testing.T, prepare func(learner *process.Daemon)) voterAndLearner {
	t.Helper()
	c := startCluster(t, testkit.Sluice(t))
	client := connect(t, "", c.Members[0])
	learner, err := c.Announce(t.Context(), testkit.Sluice(t), true)
	check(t, err)
	prepare(learner)
	t.Cleanup(func() {
		if t.Failed() {
			logMembers(t, c.Members[0], learner)
		}
	})
	check(t, learner.Start(t.Context()))
	var revision int64
	for range 250 {
		revision = putRevision(t, client, "k")
	}
	eventually(t, func(ctx context.Context) error {
		if s, err := learner.Status(ctx); err != nil || s.Header.Revision < revision {
			return errors.Join(err, errors.New("the learner has not caught up"))
		}
		return nil
	})
	return voterAndLearner{client: client, learner: learner, id: memberIDOf(t, learner)}
}

// logMembers reports whether each member runs, the free space of its volume, and its log.
func logMembers(t *testing.T, members ...*process.Daemon) {
	t.Helper()
	for _, d := range members {
		state := "running"
		select {
		case <-d.Exited():
			state = d.State().String()
		default:
		}
		var volume syscall.Statfs_t
		err := syscall.Statfs(d.Dir, &volume)
		t.Logf("%s: %s, %d bytes free (error: %v)\n%s", d.Name, state, int64(volume.Bavail)*volume.Bsize, err, d.Log())
	}
}

// wantRefusalUntil checks that the promotion is refused and that writes go on, and that both work after the repair.
func (c voterAndLearner) wantRefusalUntil(t *testing.T, repair func()) {
	t.Helper()
	if _, err := c.client.MemberPromote(bounded(t), c.id); !errors.Is(err, rpctypes.ErrMemberLearnerNotReady) {
		t.Fatalf("the promotion: got %v, want %v", err, rpctypes.ErrMemberLearnerNotReady)
	}
	putRevision(t, c.client, "still served")
	repair()
	eventually(t, func(ctx context.Context) error { return errOf(c.client.MemberPromote(ctx, c.id)) })
	eventually(t, func(ctx context.Context) error { return errOf(c.client.Put(ctx, "on two voters", "v")) })
}

// startLearnerAndFillItsVolume returns the file that fills the volume. It leaves less room than a large entry needs
// above the floor, but not none: a write that fails before the learner's next reading of its volume would stop it.
func startLearnerAndFillItsVolume(t *testing.T) (c voterAndLearner, filler string) {
	t.Helper()
	volume := t.TempDir()
	if err := syscall.Mount("tmpfs", volume, "tmpfs", 0, "size=64m"); err != nil {
		need.SkipMissing(t, fmt.Errorf("a small volume needs the right to mount: %w", err))
	}
	t.Cleanup(func() { _ = syscall.Unmount(volume, syscall.MNT_DETACH) })
	c = startVoterAndLearner(t, func(d *process.Daemon) { d.Dir = filepath.Join(volume, "data") })
	filler = filepath.Join(volume, "other")
	check(t, os.WriteFile(filler, make([]byte, 57<<20), 0o600))
	return c, filler
}

func TestLearnerWithAFullVolumeIsNotPromoted(t *testing.T) {
	t.Parallel()
	t.Run("in an idle cluster", func(t *testing.T) {
		t.Parallel()
		c, filler := startLearnerAndFillItsVolume(t)
		c.wantRefusalUntil(t, func() { check(t, os.Remove(filler)) })
	})
	t.Run("behind", func(t *testing.T) {
		t.Parallel()
		c, filler := startLearnerAndFillItsVolume(t)
		patiently.Metric(t, c.learner, "sluice_volume_low", 1) // until then, it accepts entries by an older reading
		for range 15 {
			check(t, errOf(c.client.Put(bounded(t), "large", strings.Repeat("v", 1_000_000))))
		}
		testkit.AwaitLog(t, c.learner, "volume is too full for the leader's entries")
		c.wantRefusalUntil(t, func() { check(t, os.Remove(filler)) })
	})
}

func TestLearnerWithAStalledDiskIsNotPromoted(t *testing.T) {
	t.Parallel()
	var disk sync.RWMutex
	c := startVoterAndLearner(t, func(d *process.Daemon) {
		d.HoldSyncs(func(string) {
			disk.RLock()
			defer disk.RUnlock()
		})
	})
	disk.Lock()
	thaw := sync.OnceFunc(disk.Unlock)
	defer thaw()
	putRevision(t, c.client, "not stored")
	c.wantRefusalUntil(t, thaw)
}

func TestHealthyLearnerIsPromotedAtTheFirstAttemptUnderHeavyWrites(t *testing.T) {
	t.Parallel()
	// The leader waits up to an election timeout, which a busy machine must not use up.
	c := testkit.StartCluster(t, testkit.Spec{Size: 1, Flags: []string{"--election-timeout=5000"}})
	learner, err := c.Add(bounded(t), testkit.Sluice(t), true)
	check(t, err)
	client, id := connect(t, "", c.Members[0]), memberIDOf(t, learner)
	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for range 32 {
		writers.Go(func() {
			for ctx.Err() == nil {
				_, _ = client.Put(ctx, "k", "v") // only the load matters
			}
		})
	}
	eventually(t, func(ctx context.Context) error {
		if s, err := learner.Status(ctx); err != nil || s.Header.Revision < 5000 {
			return errors.Join(err, errors.New("the log is still short"))
		}
		return nil
	})
	check(t, errOf(client.MemberPromote(bounded(t), id)))
}
