package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/bench/compare/faults/network"
	"sluice/internal/sleep"
)

// fault strikes a member. It need not undo anything, because cluster.repair does that when the row's time is up.
type fault func(ctx context.Context, c *cluster, m *member) error

// settling is how long the load goes on after a planned change, so that its effects are part of the run.
const settling = 2 * time.Second

func kill(_ context.Context, _ *cluster, m *member) error {
	m.kill()
	return nil
}

func pause(_ context.Context, _ *cluster, m *member) error { return m.Signal(syscall.SIGSTOP) }

func freezeRepeatedly(frozen, period, lasts time.Duration) fault {
	return func(ctx context.Context, _ *cluster, m *member) error {
		for end := time.Now().Add(lasts); time.Now().Before(end); {
			err := errors.Join(m.Signal(syscall.SIGSTOP), sleep.OrError(ctx, frozen),
				m.Signal(syscall.SIGCONT), sleep.OrError(ctx, period-frozen))
			if err != nil {
				return err
			}
		}
		return nil
	}
}

func slowSyncs(delay time.Duration) fault {
	return func(_ context.Context, _ *cluster, m *member) error {
		m.syncDelay.Store(int64(delay))
		return nil
	}
}

func stallSyncs(_ context.Context, _ *cluster, m *member) error {
	m.stalled.Store(true)
	return nil
}

func shape(link network.Link) fault {
	return func(_ context.Context, c *cluster, m *member) error {
		c.network.Shape(m.host, link)
		return nil
	}
}

func separateAll(_ context.Context, c *cluster, _ *member) error {
	c.network.Shape(network.AllMembers, network.Link{RoundTrip: 100 * time.Millisecond})
	return nil
}

func unplug(_ context.Context, c *cluster, m *member) error {
	c.network.Unplug(m.host)
	return nil
}

func cutFromLeader(_ context.Context, c *cluster, m *member) error {
	c.network.Cut(m.host, c.members[leader].host)
	c.network.Cut(c.members[leader].host, m.host)
	return nil
}

func dropIncoming(_ context.Context, c *cluster, m *member) error {
	for _, peer := range c.peers(m) {
		c.network.Cut(peer.host, m.host)
	}
	return nil
}

func dropOutgoing(_ context.Context, c *cluster, m *member) error {
	for _, peer := range c.peers(m) {
		c.network.Cut(m.host, peer.host)
	}
	return nil
}

func partition(ctx context.Context, c *cluster, m *member) error {
	return errors.Join(dropIncoming(ctx, c, m), dropOutgoing(ctx, c, m))
}

// restartEach restarts the members in turn, and the given one last.
func restartEach(ctx context.Context, c *cluster, last *member) error {
	for _, m := range append(c.peers(last), last) {
		err := errors.Join(m.stop(), m.start())
		if err != nil {
			return err
		}
		err = errors.Join(m.awaitServing(ctx), sleep.OrError(ctx, settling))
		if err != nil {
			return err
		}
	}
	return nil
}

func moveLeader(times int) fault {
	return func(ctx context.Context, c *cluster, _ *member) error {
		for range times {
			err := retry(ctx, "move the leader", func(ctx context.Context) error {
				i, err := c.findLeader(ctx)
				if err == nil {
					_, err = c.members[i].admin.MoveLeader(ctx, c.members[(i+1)%len(c.members)].id)
				}
				return err
			})
			err = errors.Join(err, sleep.OrError(ctx, time.Second))
			if err != nil {
				return err
			}
		}
		return nil
	}
}

// remove takes a running member out of the cluster.
func remove(ctx context.Context, c *cluster, m *member) error {
	m.removed.Store(true)
	err := retry(ctx, "remove "+m.Name, func(ctx context.Context) error {
		_, err := c.peers(m)[0].admin.MemberRemove(ctx, m.id)
		if errors.Is(err, rpctypes.ErrMemberNotFound) {
			return nil // an earlier attempt succeeded
		}
		return err
	})
	return errors.Join(err, sleep.OrError(ctx, settling))
}

// replace removes a member, and adds an empty one at the same address, first as a learner.
func replace(ctx context.Context, c *cluster, m *member) error {
	err := remove(ctx, c, m)
	m.kill()
	err = errors.Join(err, os.RemoveAll(m.Dir))
	if err != nil {
		return err
	}
	admin := c.peers(m)[0].admin
	err = retry(ctx, "add a learner", func(ctx context.Context) error {
		added, err := admin.MemberAddAsLearner(ctx, []string{m.Peer})
		if err == nil {
			m.id = added.Member.ID
		}
		return err
	})
	if err != nil {
		return err
	}
	m.Joining = true
	m.removed.Store(false)
	err = m.start()
	if err != nil {
		return err
	}
	return retry(ctx, "promote the learner", func(ctx context.Context) error {
		_, err := admin.MemberPromote(ctx, m.id)
		return err
	})
}

// retry calls try until it succeeds, for up to a minute.
func retry(ctx context.Context, what string, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		attempt, cancel := context.WithTimeout(ctx, 2*callTimeout)
		err := try(attempt)
		cancel()
		if err == nil {
			return nil
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
}
