package trial

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/internal/sleep"
	"sluice/tests/outage/internal/schedule"
)

const (
	voters      = 3
	memoryBytes = 256 << 20
	// setupMax bounds each step that is not under test.
	setupMax = time.Minute
)

// flags returns the members' flags for a setting.
func (s Server) flags(setting schedule.Setting) []string {
	switch {
	case setting == schedule.Kubeadm: // without TLS, which the link proxies cannot read
		return []string{
			"--snapshot-count=10000", "--feature-gates=InitialCorruptCheck=true", "--watch-progress-notify-interval=5s",
		}
	case setting == schedule.Limited && s.Sluice: // in place of a cgroup's limit
		return []string{fmt.Sprint("--memory-limit=", memoryBytes)}
	case setting == schedule.Scrub && s.Sluice:
		return []string{"--scrub-interval=1s"}
	case setting == schedule.Recovery && s.Sluice:
		return []string{"--auto-repair", "--auto-defrag", "--scrub-interval=2s"}
	}
	return nil
}

// start founds a cluster of three voters that m1 leads, and adds the learner m4 if a fault hits a learner.
func (t *trial) start(ctx context.Context) (err error) {
	flags := t.server.flags(t.scenario.Setting)
	if t.needs.snapshots {
		// Both servers need a snapshot after a few entries, and have a quota that a short run can reach.
		flags = append(flags, "--snapshot-count=20", "--snapshot-catchup-entries=10",
			fmt.Sprint("--quota-backend-bytes=", quotaBytes+2*t.needs.storedBytes))
	}
	if t.scenario.Password {
		auth, err := t.authFlags()
		if err != nil {
			return err
		}
		flags = append(flags, auth...)
	}
	t.cluster, err = launch.New(launch.Config{
		Program: t.server.Program, Count: voters, Flags: flags, Links: t.needs.links, Dir: filepath.Join(t.dir, "members"),
	})
	if err != nil {
		return err
	}
	if t.scenario.Setting == schedule.Limited && !t.server.Sluice {
		t.cluster.SetEnv([]string{fmt.Sprint("GOMEMLIMIT=", memoryBytes)})
	}
	for _, d := range t.cluster.Members {
		if err := t.launch(d, false); err != nil {
			return err
		}
	}
	if err := t.identify(ctx); err != nil {
		return err
	}
	if slices.ContainsFunc(t.scenario.Events, func(e schedule.Event) bool { return e.Target == schedule.Learner }) {
		d, err := t.cluster.Announce(ctx, t.server.Program, true)
		if err != nil {
			return err
		}
		if err := t.launch(d, true); err != nil {
			return err
		}
	}
	return t.identify(ctx)
}

// launch starts a member on a volume of its own, if volumes can be mounted.
func (t *trial) launch(d *process.Daemon, learner bool) (err error) {
	m := &member{Daemon: d, learner: learner}
	if t.scenario.Setting == schedule.Limited {
		m.memoryBytes = memoryBytes
	}
	if limit := t.scenario.Descriptors; limit > 0 {
		d.Under = []string{"sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$@"`, limit), "sh"}
	}
	if t.needs.metrics {
		spare, err := process.New("", "") // for its free port
		if err != nil {
			return err
		}
		d.Pages, d.Extra = spare.Client, append(slices.Clone(d.Extra), "--listen-metrics-urls="+spare.Client)
	}
	if err := os.MkdirAll(m.volume(), 0o700); err != nil {
		return err
	}
	if t.host.Volumes == nil {
		unmount, err := t.host.Mount(m.volume())
		if err != nil {
			return err
		}
		t.cleanups = append(t.cleanups, unmount)
	}
	if d.Output, err = os.Create(filepath.Join(t.logs, d.Name+".log")); err != nil {
		return err
	}
	t.cleanups = append(t.cleanups, d.Output.Close)
	if t.needs.syncs {
		m.setSyncDelay = d.ControlSyncs()
	}
	if err := d.Spawn(); err != nil {
		return err
	}
	t.cleanups = append(t.cleanups, func() error {
		m.hold()
		return nil
	})
	if m.client, err = t.connect(d.Client); err != nil {
		return err
	}
	t.members = append(t.members, m)
	return nil
}

func (m *member) volume() string { return filepath.Dir(m.Dir) }

// identify waits until every member knows a leader, and records the members' IDs.
func (t *trial) identify(ctx context.Context) error {
	for _, m := range t.members {
		if err := retry(ctx, setupMax, func(ctx context.Context) error {
			status, err := m.poll(ctx)
			if err != nil {
				return err
			}
			m.id = status.Header.MemberId
			if status.Leader == 0 {
				return process.ErrNoLeader
			}
			return nil
		}); err != nil {
			return fmt.Errorf("start %s: %w", m.Name, err)
		}
		if t.cluster.Links != nil {
			t.cluster.Links.Name(m.id, m.Name)
		}
	}
	return nil
}

// appoint makes m1 the leader, so that a target is the same member on both servers.
func (t *trial) appoint(ctx context.Context) error {
	first := t.members[0]
	return retry(ctx, setupMax, func(ctx context.Context) error {
		status, err := first.poll(ctx)
		if err != nil || status.Leader == first.id {
			return err
		}
		for _, m := range t.members {
			if m.id == status.Leader {
				_, err = m.client.MoveLeader(ctx, first.id)
			}
		}
		return fmt.Errorf("m1 does not lead (transfer: %v)", err)
	})
}

func (t *trial) targets(target schedule.Target) []*member {
	switch target {
	case schedule.Leader:
		return t.members[:1]
	case schedule.Follower:
		return t.members[1:2]
	case schedule.Majority:
		return t.members[:2]
	case schedule.Learner:
		return t.members[voters:]
	}
	return t.members
}

// remove takes m out of the cluster through the other voters, and stops it.
func (t *trial) remove(ctx context.Context, m *member) error {
	others := slices.DeleteFunc(slices.Clone(t.members[:voters]), func(o *member) bool {
		return o == m || o.removed.Load()
	})
	attempt := 0
	err := retry(ctx, t.recoveryTimeout, func(ctx context.Context) error {
		attempt++
		_, err := others[attempt%len(others)].client.MemberRemove(ctx, m.id)
		if errors.Is(err, rpctypes.ErrMemberNotFound) {
			return nil // an earlier attempt succeeded
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("remove %s: %w", m.Name, err)
	}
	m.removed.Store(true)
	m.hold()
	return nil
}

// retry calls try until it succeeds or the limit has passed, and returns its last error.
func retry(ctx context.Context, limit time.Duration, try func(context.Context) error) error {
	for deadline := time.Now().Add(limit); ; {
		attempt, cancel := context.WithTimeout(ctx, 8*time.Second)
		err := try(attempt)
		cancel()
		if err == nil || time.Now().After(deadline) || !sleep.For(ctx, 100*time.Millisecond) {
			return err
		}
	}
}
