package faults

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/bench/compare/faults/network"
)

// fault strikes a member. It need not undo anything, because cluster.repair does that when the row's time is up.
type fault func(*cluster, *member)

// settling is how long the load goes on after a planned change, so that its effects are part of the run.
const settling = 2 * time.Second

func kill(_ *cluster, m *member) { m.kill() }

func pause(c *cluster, m *member) { c.Check(m.Signal(syscall.SIGSTOP)) }

func freezeRepeatedly(frozen, period, lasts time.Duration) fault {
	return func(c *cluster, m *member) {
		for end := time.Now().Add(lasts); time.Now().Before(end); {
			pause(c, m)
			c.Sleep(frozen)
			c.Check(m.Signal(syscall.SIGCONT))
			c.Sleep(period - frozen)
		}
	}
}

func slowSyncs(_ *cluster, m *member) { m.syncDelay.Store(int64(100 * time.Millisecond)) }

func stallSyncs(_ *cluster, m *member) { m.stalled.Store(true) }

func shape(link network.Link) fault {
	return func(c *cluster, m *member) { c.network.Shape(m.host, link) }
}

func separateAll(c *cluster, _ *member) {
	c.network.Shape(network.AllMembers, network.Link{RoundTrip: 100 * time.Millisecond})
}

func unplug(c *cluster, m *member) { c.network.Unplug(m.host) }

func cutFromLeader(c *cluster, m *member) {
	c.network.Cut(m.host, c.members[leader].host)
	c.network.Cut(c.members[leader].host, m.host)
}

func dropIncoming(c *cluster, m *member) {
	for _, peer := range c.peers(m) {
		c.network.Cut(peer.host, m.host)
	}
}

func dropOutgoing(c *cluster, m *member) {
	for _, peer := range c.peers(m) {
		c.network.Cut(m.host, peer.host)
	}
}

func partition(c *cluster, m *member) {
	dropIncoming(c, m)
	dropOutgoing(c, m)
}

// restartEach restarts the members in turn, and the given one last.
func restartEach(c *cluster, last *member) {
	for _, m := range append(c.peers(last), last) {
		c.Check(m.stop())
		c.Check(m.start())
		c.awaitServing(m)
		c.Sleep(settling)
	}
}

// moveLeader transfers the leadership nine times.
func moveLeader(c *cluster, _ *member) {
	for range 9 {
		c.Retry("move the leader", func(ctx context.Context) error {
			i, err := c.findLeader(ctx)
			if err == nil {
				_, err = c.members[i].admin.MoveLeader(ctx, c.members[(i+1)%len(c.members)].id)
			}
			return err
		})
		c.Sleep(time.Second)
	}
}

// remove takes a running member out of the cluster.
func remove(c *cluster, m *member) {
	m.removed.Store(true)
	c.Retry("remove "+m.Name, func(ctx context.Context) error {
		_, err := c.peers(m)[0].admin.MemberRemove(ctx, m.id)
		if errors.Is(err, rpctypes.ErrMemberNotFound) {
			return nil // an earlier attempt succeeded
		}
		return err
	})
	c.Sleep(settling)
}

// replace removes a member, and adds an empty one at the same address, first as a learner.
func replace(c *cluster, m *member) {
	remove(c, m)
	m.kill()
	c.Check(os.RemoveAll(m.Dir))
	admin := c.peers(m)[0].admin
	c.Retry("add a learner", func(ctx context.Context) error {
		added, err := admin.MemberAddAsLearner(ctx, []string{m.Peer})
		if err == nil {
			m.id = added.Member.ID
		}
		return err
	})
	m.Joining = true
	m.removed.Store(false)
	c.Check(m.start())
	c.Retry("promote the learner", func(ctx context.Context) error {
		_, err := admin.MemberPromote(ctx, m.id)
		return err
	})
}
