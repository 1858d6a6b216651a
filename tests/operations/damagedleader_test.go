//go:build long

package operations

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

// startWithShortLog starts members that soon need a snapshot to catch up. The first one leads, and has the returned
// client.
func startWithShortLog(t *testing.T, size int, flags ...string) (*process.Cluster, *clientv3.Client) {
	t.Helper()
	flags = append(flags, "--snapshot-count=20", "--snapshot-catchup-entries=5")
	c := testkit.StartCluster(t, testkit.Spec{Size: size, Flags: flags, Dir: testkit.ShortDir(t)})
	makeLeader(t, "", c, c.Members[0])
	client := connect(t, "", c.Members[0])
	eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, "original key", scrubbedValue)) })
	return c, client
}

// outgrowLog writes until d has dropped the entries that an absent member needs.
func outgrowLog(t *testing.T, d *process.Daemon, client *clientv3.Client) {
	t.Helper()
	for i := 0; i < 400 || strings.Count(d.Log(), "saved snapshot to disk") < 3; i++ {
		eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, fmt.Sprint("sound", i%10), "v")) })
	}
}

// leaderDamage has the text to change in the database for each kind of damage.
var leaderDamage = map[string][2]string{
	"key": {"original key", "modified key"}, "value": {"original value", "modified value"},
}

func TestOnlyVoterWithDataKeepsServingWhenAnotherJoins(t *testing.T) {
	t.Parallel()
	for name, text := range leaderDamage {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, client := startWithShortLog(t, 1)
			d := c.Members[0]
			outgrowLog(t, d, client)
			scrubReplace(t, d, text[0], text[1])
			joiner, err := c.Announce(wait.Context(t), d.Program, false)
			check(t, err)
			check(t, joiner.Spawn())
			wait.For(t, "several attempts at a snapshot, or a fence", func() bool {
				log := d.Log()
				return strings.Count(log, "failed to make a snapshot") > 20 || strings.Contains(log, "fenced this member")
			})
			if strings.Contains(d.Log(), "fenced this member") {
				t.Fatal("the member is fenced")
			}
			check(t, errOf(client.Get(wait.Context(t), "sound0", clientv3.WithSerializable())))

			// The runbook's way out.
			d.Kill()
			joiner.Kill()
			usual := d.Extra
			d.Extra = append(slices.Clip(usual), "--force-new-cluster")
			if name == "key" { // the start cannot tell what has changed, so the data must be accepted
				check(t, d.Spawn())
				awaitFencedProbe(t, d)
				check(t, errors.Join(d.Stop(), os.Remove(filepath.Join(d.Dir, "member/snap/changed-values"))))
				d.Extra = usual
			}
			testkit.Start(t, d)
			eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, "sound0", "again")) })
		})
	}
}

func TestDamagedLeaderHandsOverWhicheverCheckFindsIt(t *testing.T) {
	t.Parallel()
	for name, text := range leaderDamage {
		for finder, flag := range map[string]string{"snapshot": "--scrub-interval=0", "scrub": "--scrub-interval=200ms"} {
			t.Run(name+"/"+finder, func(t *testing.T) {
				t.Parallel()
				c, client := startWithShortLog(t, 3, flag)
				leader, absent := c.Members[0], c.Members[2]
				absent.Kill()
				outgrowLog(t, leader, client)
				scrubReplace(t, leader, text[0], text[1])
				if finder == "scrub" {
					testkit.AwaitLog(t, leader, "fenced this member")
				}
				testkit.Start(t, absent)
				returned := connect(t, "", absent)
				eventually(t, func(ctx context.Context) error {
					got, err := returned.Get(ctx, "original key")
					if err == nil && (got.Count != 1 || string(got.Kvs[0].Value) != scrubbedValue) {
						t.Fatal("the follower has received the damage")
					}
					return err
				})
				// An election can have spared the damaged member its follower's snapshot, so request one.
				eventually(t, func(ctx context.Context) error {
					if err := downloadSnapshot(ctx, client); !strings.Contains(leader.Log(), "fenced this member") {
						return fmt.Errorf("the member is not fenced; its snapshot ends with %v", err)
					}
					return nil
				})
			})
		}
	}
}

// Members that share a fault can all fence themselves before they hear of each other. That moment is too short to hit
// reliably, so one member finds the fault, and the others restart with a copy of its fence.
func TestMembersFencedForASharedFaultServeAfterARestart(t *testing.T) {
	t.Parallel()
	for _, repair := range []string{"--auto-repair=false", "--auto-repair=true"} {
		t.Run(repair, func(t *testing.T) {
			t.Parallel()
			c, client := startWithShortLog(t, 3, "--scrub-interval=0")
			for _, d := range c.Members {
				reader := connect(t, "", d)
				eventually(t, func(ctx context.Context) error { return errOf(reader.Get(ctx, "original key")) })
			}
			scrubReplace(t, c.Members[0], "original key", "modified key")
			scrubReplace(t, c.Members[2], "original key", "modified key")
			c.Members[2].Kill() // so that no majority outvotes the first
			var marker []byte
			eventually(t, func(ctx context.Context) (err error) {
				_ = downloadSnapshot(ctx, client) // it finds the fault
				marker, err = os.ReadFile(filepath.Join(c.Members[0].Dir, "member/snap/fence"))
				return err
			})
			c.Members[0].Kill()
			scrubReplace(t, c.Members[1], "original key", "modified key")
			for _, d := range c.Members {
				d.Kill()
				d.Extra = append(d.Extra, repair)
				check(t, os.WriteFile(filepath.Join(d.Dir, "member/snap/fence"), marker, 0o600))
			}
			for _, d := range c.Members {
				check(t, d.Spawn())
			}
			for _, d := range c.Members {
				writer := connect(t, "", d)
				eventually(t, func(ctx context.Context) error { return errOf(writer.Put(ctx, "sound", "v")) })
			}
		})
	}
}
