//go:build long

package operations

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

const (
	initialCheck = "--feature-gates=InitialCorruptCheck=true"
	liftedLine   = "lifted the fence"
	// stoppedMarker is what a member with --auto-repair has always left after a database failure.
	stoppedMarker = `{"version": 1, "reason": "database damaged", "detail": "the file was replaced", ` +
		`"repair": {"index": 0}}`
)

func TestClusterReturnsAfterEveryDatabaseFileWasReplaced(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t).start()
	for _, d := range c.Members { // nothing changes the files meanwhile
		awaitQuietDatabase(t, d)
		check(t, os.WriteFile(databaseOf(d)+".copy", c.read(databaseOf(d)), 0o600))
	}
	for _, d := range c.Members {
		check(t, os.Rename(databaseOf(d)+".copy", databaseOf(d)))
	}
	c.write()
	for _, d := range c.Members {
		c.awaitLog(d, liftedLine, 1)
	}
	awaitWrite(t, c.Members[0])
}

// awaitQuietDatabase makes d commit its buffered changes.
func awaitQuietDatabase(t *testing.T, d *process.Daemon) {
	t.Helper()
	maintenance := pb.NewMaintenanceClient(connect(t, "", d).ActiveConnection())
	check(t, errOf(maintenance.Hash(bounded(t), &pb.HashRequest{})))
}

func TestSoundMajorityReturnsFromItsMarkersWithoutTheDamagedMember(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t).start()
	c.Kill()
	damaged := c.Members[2]
	c.damage(damaged, changeValue)
	addFlags("--auto-repair=false", damaged)
	for _, d := range c.Members {
		check(t, os.WriteFile(fenceMarker(d), []byte(stoppedMarker), 0o600))
		check(t, d.Spawn())
	}
	awaitWrite(t, c.Members[0])
	awaitWrite(t, c.Members[1])
	c.awaitLog(damaged, "scrub found a mismatch", 1)
	awaitFencedProbe(t, damaged)
}

func TestSoleVoterLiftsAPrecautionaryFence(t *testing.T) {
	t.Parallel()
	d := startCluster(t, testkit.Sluice(t)).Members[0]
	check(t, d.Stop())
	check(t, os.WriteFile(fenceMarker(d), []byte(stoppedMarker), 0o600))
	addFlags("--auto-repair", d)
	check(t, d.Spawn())
	awaitWrite(t, d)
}

func TestInitialCheckLeadsToARepair(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t, initialCheck).start()
	d := c.Members[2]
	awaitWrite(t, d) // at the compaction's own revision, the peers respond with a hash that cannot be compared
	c.stopAndDamage(d)
	check(t, d.Spawn())
	c.awaitLog(d, "in the initial corruption check", 1)
	c.awaitLog(d, repairedLine, 1)
	c.verify()
}

func TestFencedMemberSkipsTheInitialCheckAndVotes(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t, initialCheck, "--auto-repair=false").start()
	d := c.Members[2]
	awaitWrite(t, d)
	stopAndFence(t, d)
	c.damage(d, changeValue)
	check(t, d.Spawn())
	awaitFencedProbe(t, d)
	c.Members[1].Kill()
	check(t, c.Members[0].Stop())
	check(t, c.Members[0].Start(t.Context())) // its only peer is the fenced one
	awaitWrite(t, c.Members[0])
}

// The damaged member starts first, so each of the others meets one peer, which differs.
func TestSoundMembersOutlastADamagedPeerInTheInitialCheck(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t, initialCheck).start()
	c.Kill()
	damaged := c.Members[0]
	voidSum(t, damaged)
	c.damage(damaged, changeValue)
	check(t, damaged.Spawn())
	awaitFencePage(t, damaged.Peer+"/members", "", 200, damaged.Client)
	check(t, c.Members[1].Spawn())
	awaitFencedProbe(t, c.Members[1])
	check(t, c.Members[2].Spawn())
	c.awaitLog(damaged, repairedLine, 1)
	c.verify()
	if strings.Contains(testkit.WholeLog(t, c.Members[1:3]...), repairedLine) {
		t.Error("a sound database was replaced")
	}
}

func TestUndecidedMemberGivesADamagedPeerNoQuorumWithoutAutoRepair(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t, initialCheck, "--auto-repair=false").start()
	damaged, sound := c.Members[0], c.Members[1]
	c.Kill()
	voidSum(t, damaged)
	c.damage(damaged, changeValue)
	check(t, damaged.Spawn())
	awaitFencePage(t, damaged.Peer+"/members", "", 200, damaged.Client)
	check(t, sound.Spawn())
	c.awaitLog(sound, "too few members could be compared", 1)
	eventually(t, func(context.Context) error {
		select {
		case <-sound.Exited():
			return nil
		default:
			return errors.New("the member still runs, and votes")
		}
	})
}

func TestCorruptAlarmEndsWithTheRepair(t *testing.T) {
	t.Parallel()
	for _, blamed := range []string{"the member", "an unknown member"} {
		t.Run(blamed, func(t *testing.T) {
			t.Parallel()
			c := newRepairCluster(t, "--corrupt-check-time=200ms", "--scrub-interval=0").start()
			absent, d := c.Members[1], c.Members[2]
			awaitWrite(t, d)
			c.stopAndDamage(d)
			if blamed != "the member" {
				check(t, absent.Stop())
			}
			check(t, d.Spawn())
			client := connect(t, "", c.Members[0])
			eventually(t, func(ctx context.Context) error {
				if _, err := client.Put(ctx, "k", "v"); !errors.Is(err, rpctypes.ErrCorrupt) {
					return fmt.Errorf("got %v, want the alarm's error", err)
				}
				return nil
			})
			c.Kill()
			addFlags("--scrub-interval=200ms", c.Members...)
			for _, member := range c.Members {
				check(t, member.Spawn())
			}
			c.awaitLog(d, repairedLine, 1)
			awaitWrite(t, d)
			c.verify()
		})
	}
}

func TestRepairsThatAreGivenUpAreCountedAcrossRestarts(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t)
	addFlags("--auto-repair=false", c.Members[:2]...)
	d := c.start().Members[2]
	c.stopAndDamage(d)
	marker := []byte(`{"version": 1, "reason": "data differs"}`)
	for i, delay := range []string{"18s", "36s"} {
		marker = append([]byte(`{"repair": {"index": 0}, `), marker[1:]...)
		check(t, os.WriteFile(fenceMarker(d), marker, 0o600))
		check(t, d.Spawn())
		c.awaitLog(d, fmt.Sprintf(`"failed-repairs":%d,"retry-in":"%s"`, i+1, delay), 1)
		d.Kill()
		marker = c.read(fenceMarker(d))
	}
}

// This follows "One voter is dead and another is fenced" in docs/runbooks.md.
func TestClusterWithADeadAndAFencedVoterIsRebuilt(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t, "--auto-repair=false", "--strict-reconfig-check=true").start()
	healthy, dead, fenced := c.Members[0], c.Members[1], c.Members[2]
	deadID, err := c.ID(bounded(t), dead)
	check(t, err)
	fencedID, err := c.ID(bounded(t), fenced)
	check(t, err)
	stopAndFence(t, fenced)
	c.damage(fenced, changeValue)
	check(t, fenced.Spawn())
	awaitFencedProbe(t, fenced)
	dead.Kill()
	awaitWrite(t, healthy)
	client := connect(t, "", healthy)
	eventually(t, func(ctx context.Context) error {
		_, err := client.MemberRemove(ctx, fencedID)
		if !errors.Is(err, rpctypes.ErrUnhealthy) ||
			!strings.Contains(healthy.Log(), fmt.Sprintf(`"fenced-voters":["%x"]`, fencedID)) {
			return fmt.Errorf("got %v, want a refusal and the fenced member in the log", err)
		}
		return nil
	})
	for _, id := range []uint64{deadID, fencedID} {
		eventually(t, func(ctx context.Context) error {
			if _, err := client.MemberRemove(ctx, id); !errors.Is(err, rpctypes.ErrMemberNotFound) {
				return err
			}
			return nil
		})
	}
	fenced.Kill()
	c.Members = c.Members[:1]
	for range 2 {
		d, err := c.Add(bounded(t), healthy.Program, true)
		check(t, err)
		check(t, c.Promote(bounded(t), d))
	}
	c.verify()
}
