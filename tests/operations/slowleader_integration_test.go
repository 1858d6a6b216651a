//go:build integration || long

package operations

import (
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/internal/sleep"
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/wait"
)

// moveAway gives one member a round trip of 100 ms to the others.
func moveAway(c *process.Cluster, far *process.Daemon) {
	for _, d := range c.Members {
		if d != far {
			c.Links.DelayOneWay(far.Name, d.Name, 50*time.Millisecond)
			c.Links.DelayOneWay(d.Name, far.Name, 50*time.Millisecond)
		}
	}
}

// throttle lets a member run for a fifth of the time, until the test ends.
func throttle(t *testing.T, d *process.Daemon) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for sleep.For(t.Context(), 20*time.Millisecond) && d.Signal(syscall.SIGSTOP) == nil {
			time.Sleep(80 * time.Millisecond)
			_ = d.Signal(syscall.SIGCONT) // if it has exited, the next signal ends the loop
		}
	})
}

func startLinked(t *testing.T, size int, flags ...string) (c *process.Cluster, leader *process.Daemon) {
	c = testkit.StartCluster(t, testkit.Spec{Size: size, Links: true, Flags: flags})
	testkit.NameLinks(t, c)
	leader, err := c.Leader(t.Context())
	check(t, err)
	return c, leader
}

// putUntil writes through the members in turn, and fails the test if a put fails.
func putUntil(t *testing.T, members []*process.Daemon, done func() bool) {
	t.Helper()
	var clients []*clientv3.Client
	for _, d := range members {
		clients = append(clients, testkit.Connect(t, d))
	}
	ctx := wait.Context(t)
	for n := 0; !done(); n++ {
		check(t, errOf(clients[n%len(clients)].Put(ctx, "key", "value")))
		time.Sleep(20 * time.Millisecond)
	}
}

func hasHandedOver(t *testing.T, d *process.Daemon) bool {
	t.Helper()
	metrics, err := d.Scrape(t.Context())
	check(t, err)
	return metrics[`sluice_leader_step_downs_total{reason="slow"}`] == 1
}

const handoverLine = "transferring leadership because this member is slow"

func TestSlowLeaderHandsOverAndSaysWhy(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]int{"distant": 3, "throttled": 3, "distant-of-five": 5} {
		if !longtest.Includes(name, "distant") {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, slow := startLinked(t, size)
			if name == "throttled" {
				throttle(t, slow)
			} else {
				moveAway(c, slow)
			}
			putUntil(t, c.Members, func() bool { return hasHandedOver(t, slow) })
			testkit.AwaitLog(t, slow, handoverLine)
			leader, err := c.Leader(t.Context())
			check(t, err)
			want := slow.Name + " handed leadership to " + leader.Name
			wait.For(t, "the notice", func() bool {
				out, _ := exec.CommandContext(t.Context(), slow.Program, "status", "--endpoints", leader.Client).Output()
				return strings.Contains(strings.Join(strings.Fields(string(out)), " "), want)
			})
			wantNoLostLeader(t, c)
		})
	}
}

func wantNoLostLeader(t *testing.T, c *process.Cluster) {
	t.Helper()
	for _, d := range c.Members {
		metrics, err := d.Scrape(t.Context())
		check(t, err)
		if lost := metrics["sluice_leader_losses_total"]; lost != 0 {
			t.Errorf("%s counts %v lost leaders", d.Name, lost)
		}
	}
}
