//go:build long

package operations

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"sluice/bench/process"
	"sluice/internal/cause"
	"sluice/server/report"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

// handoverBound is several times what a handover takes.
const handoverBound = 15 * time.Second

func raftTerm(t *testing.T, d *process.Daemon) uint64 {
	t.Helper()
	status, err := d.Status(t.Context())
	check(t, err)
	return status.RaftTerm
}

// wantSameLeader requires that no election takes place under load for handoverBound.
func wantSameLeader(t *testing.T, c *process.Cluster) {
	t.Helper()
	term, began := raftTerm(t, c.Members[0]), time.Now()
	putUntil(t, c.Members, func() bool { return time.Since(began) > handoverBound })
	if now := raftTerm(t, c.Members[0]); now != term {
		t.Errorf("the term went from %d to %d", term, now)
	}
}

// At this distance, a write needs too long for a transfer, as it does on an overloaded link.
func TestLeaderWithABacklogResignsAndFailsNoWrite(t *testing.T) {
	t.Parallel()
	c, slow := startLinked(t, 3, "--election-timeout=1200")
	for _, d := range c.Members {
		if d != slow {
			c.Links.DelayOneWay(slow.Name, d.Name, 400*time.Millisecond)
			c.Links.DelayOneWay(d.Name, slow.Name, 400*time.Millisecond)
		}
	}
	ctx, direct := wait.Context(t), testkit.Connect(t, slow)
	forwarded := testkit.Connect(t, c.Members[(slices.Index(c.Members, slow)+1)%3])
	var puts errgroup.Group
	n := 0
	// A scrape for each put would give the leader more load than a successor has room for on a busy machine.
	for ; (n%20 != 0 || !hasHandedOver(t, slow)) && ctx.Err() == nil; n++ {
		client, key := []*clientv3.Client{direct, forwarded}[n%2], fmt.Sprint("key", n)
		puts.Go(func() error { return errOf(client.Put(ctx, key, "value")) })
		time.Sleep(50 * time.Millisecond)
	}
	check(t, puts.Wait())
	testkit.AwaitLog(t, slow, "commit-delay")
	stored, err := forwarded.Get(ctx, "key", clientv3.WithPrefix())
	check(t, err)
	if stored.Count != int64(n) || stored.Header.Revision != int64(n)+1 {
		t.Errorf("%d puts have left %d keys at revision %d", n, stored.Count, stored.Header.Revision)
	}
	wantNoLostLeader(t, c)
}

func TestAdviceNamesTheLeaderThatHasHandedOver(t *testing.T) {
	t.Parallel()
	c, slow := startLinked(t, 3)
	other := c.Members[(slices.Index(c.Members, slow)+1)%3]
	moveAway(c, slow)
	putUntil(t, []*process.Daemon{other}, func() bool { return hasHandedOver(t, slow) })
	var got report.Advice
	wait.For(t, "the advice to mention the change of the leader", func() bool {
		out, err := exec.CommandContext(t.Context(), other.Program,
			"tune", "--advise", "-o", "json", "--data-dir", other.Dir).Output()
		check(t, err)
		check(t, json.Unmarshal(out, &got))
		return strings.Contains(string(out), "leader changed from "+slow.Name)
	})
	if got.Bottleneck != cause.Network || !slices.Equal(got.Members, []string{slow.Name}) || got.Command != "" {
		t.Errorf("want the network of %s and no command, got %+v", slow.Name, got)
	}
}

func TestLeaderStaysWhereAHandoverIsNotWanted(t *testing.T) {
	t.Parallel()
	for name, arrange := range map[string]func(*testing.T) *process.Cluster{
		"equal distances": func(t *testing.T) *process.Cluster {
			c, _ := startLinked(t, 3)
			c.Links.SetRoundTrip(100 * time.Millisecond)
			return c
		},
		"turned off": func(t *testing.T) *process.Cluster {
			c, leader := startLinked(t, 3, "--slow-leader-handover=false")
			moveAway(c, leader)
			return c
		},
		"confirmed by the operator": func(t *testing.T) *process.Cluster {
			c, leader := startLinked(t, 3)
			moveAway(c, leader)
			makeLeader(t, "", c, leader)
			return c
		},
		"chosen by the operator": func(t *testing.T) *process.Cluster {
			c, leader := startLinked(t, 3)
			far := c.Members[(slices.Index(c.Members, leader)+1)%3]
			moveAway(c, far)
			makeLeader(t, "", c, far)
			return c
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			wantSameLeader(t, arrange(t))
		})
	}
}
