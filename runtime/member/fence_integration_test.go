//go:build integration || long

package member

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice/runtime/workers/fence"
	"sluice/tests/testkit/longtest"
)

func TestFencedLeaderSendsNoSnapshot(t *testing.T) {
	longtest.OnlyWithoutRace(t)
	inFenceCluster(t, 3, func(t *testing.T, c *cluster) {
		c.stopAll()
		for i := range c.configs {
			c.configs[i].SnapshotCount, c.configs[i].CatchUpEntries, c.configs[i].LogBytes = 10, 2, 1
		}
		c.startAll()
		leader, followers := c.members[c.leader()], c.followers()
		c.stop(followers[0])
		for i := range 40 {
			put(t, leader, fmt.Sprint("k", i), strings.Repeat("v", 128<<10))
		}
		c.stop(followers[1])
		leader.fence.Raise(fence.DataDiffers, "")
		behind := c.start(followers[0])
		time.Sleep(10 * time.Second)
		if behind.Leader() != leader.MemberID() || behind.apply.Installed() != 0 {
			t.Fatalf("%x leads, and %d snapshots were installed", behind.Leader(), behind.apply.Installed())
		}
		c.start(followers[1])
		c.ready(followers[0])
		if _, found := read(t, behind, "k39"); !found || behind.apply.Installed() == 0 || c.leader() != followers[1] {
			t.Errorf("found %t after %d snapshots from member %d", found, behind.apply.Installed(), c.leader())
		}
	})
}
