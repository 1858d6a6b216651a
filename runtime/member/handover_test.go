//go:build integration || long

package member

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice/stages/apply/members"
	"sluice/tests/testkit/wait"
)

// inLeadersStall runs test once the leader's WAL has been stalled for several election timeouts.
func inLeadersStall(t *testing.T, change func(*Config), test func(t *testing.T, leader, follower *Member)) {
	t.Helper()
	disks := map[string]*faultyDisk{}
	inCluster(t, 3, func(c *Config) {
		disks[c.Name] = &faultyDisk{}
		c.Disk = disks[c.Name]
		change(c)
	}, func(t *testing.T, c *cluster) {
		put(t, c.members[0], "before", "v")
		wait.Advance(time.Second)
		l := c.leader()
		leader, follower := c.members[l], c.members[c.followers()[0]]
		_, release := disks[c.configs[l].Name].stall(t)
		put(t, follower, "in the stall", "v")
		wait.Advance(3 * leader.cfg.Election)
		if leader.Stalled() == nil {
			t.Error("the stall is not reported")
		}
		test(t, leader, follower)
		release()
		put(t, follower, "after", "v")
		c.same()
	})
}

func leads(m *Member) bool { return m.Leader() == m.MemberID() }

func TestStalledLeaderLeadsForAMinuteWhileNothingWaits(t *testing.T) {
	inLeadersStall(t, func(*Config) {}, func(t *testing.T, leader, _ *Member) {
		for range 11 {
			wait.Advance(5 * time.Second)
			if !leads(leader) || !putSoon(t, leader, "k", 200<<10) {
				t.Fatalf("a put fails, or member %x leads", leader.Leader())
			}
		}
		wait.Advance(5 * time.Second)
		if leads(leader) {
			t.Error("it still leads after a minute")
		}
	})
}

func TestLeaderWhoseEveryWriteStallsHandsOverAfterAMinute(t *testing.T) {
	disks := map[string]*faultyDisk{}
	inCluster(t, 3, func(c *Config) {
		disks[c.Name] = &faultyDisk{}
		c.Disk = disks[c.Name]
	}, func(t *testing.T, c *cluster) {
		leader := c.members[c.leader()]
		slow := &slowCluster{cluster: c, disks: []*faultyDisk{disks[leader.cfg.Name]}}
		slow.slow(0, 3*time.Second)
		defer slow.slow(0, 0)
		defer slow.write(leader)()
		wait.Advance(55 * time.Second)
		if !leads(leader) {
			t.Error("it has handed over within a minute")
		}
		wait.Advance(10 * time.Second)
		if leads(leader) {
			t.Error("it still leads")
		}
	})
}

func TestStalledLeaderHandsOverAtHalfOfABound(t *testing.T) {
	const bound = 1 << 20
	for name, change := range map[string]func(*Config){
		"unsynced bytes":  func(c *Config) { c.UnsyncedBytes = bound },
		"database buffer": func(c *Config) { c.BufferBytes = bound / 3 },
	} {
		t.Run(name, func(t *testing.T) {
			inLeadersStall(t, change, func(t *testing.T, leader, _ *Member) {
				put(t, leader, "just below", strings.Repeat("v", bound*45/100))
				wait.Advance(2 * leader.cfg.Election)
				if !leads(leader) {
					t.Error("it has handed over below half of the bound")
				}
				put(t, leader, "above", strings.Repeat("v", bound/10))
				wait.Advance(leader.cfg.Election)
				if leads(leader) {
					t.Error("it still leads")
				}
			})
		})
	}
}

func TestStalledLeaderHandsOverForAMembershipChange(t *testing.T) {
	inLeadersStall(t, func(*Config) {}, func(t *testing.T, leader, follower *Member) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*leader.cfg.Election)
		defer cancel()
		update := members.Update(follower.MemberID(), follower.cfg.AdvertisePeerURLs)
		if result, err := follower.propose.ProposeConfChange(ctx, update, nil); err != nil || result.Err != nil {
			t.Errorf("the change failed: %v, %v", err, result.Err)
		}
		if leads(leader) {
			t.Error("it still leads")
		}
	})
}

func TestStalledLeaderHandsOverAtOnceIfConfiguredSoOrArchiving(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"disk-stall-max":      func(c *Config) { c.DiskStallMax = c.Election },
		"raft-unsynced-bytes": func(c *Config) { c.UnsyncedBytes = 0 },
		"archive-url": func(c *Config) {
			c.Archive.URL = filepath.Join(filepath.Dir(c.DataDir), "archive")
			_ = os.MkdirAll(c.Archive.URL, 0o700) // the uploader reports a missing directory
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLeadersStall(t, change, func(t *testing.T, leader, _ *Member) {
				if leads(leader) {
					t.Error("it still leads")
				}
			})
		})
	}
}
