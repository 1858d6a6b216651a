package member

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice/runtime/settings"
	"sluice/stages/propose"
	"sluice/tests/testkit/wait"
)

// withStalledMember runs test on the leader and on a follower, each with a stalled WAL, for less than an election timeout.
func withStalledMember(t *testing.T, unsyncedBytes int64, test func(t *testing.T, m *Member, release func())) {
	t.Helper()
	disks := map[string]*faultyDisk{}
	inCluster(t, 3, func(c *Config) {
		disks[c.Name] = &faultyDisk{}
		c.Disk, c.UnsyncedBytes = disks[c.Name], unsyncedBytes
	}, func(t *testing.T, c *cluster) {
		for _, i := range []int{c.leader(), c.followers()[0]} {
			put(t, c.members[i], "before", "v")
			wait.Advance(time.Second)
			_, release := disks[c.configs[i].Name].stall(t)
			test(t, c.members[i], release)
			c.same()
		}
	})
}

// putSoon reports whether a put of so many bytes succeeds within a heartbeat.
func putSoon(t *testing.T, m *Member, key string, bytes int) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), m.cfg.Heartbeat)
	defer cancel()
	_, err := m.Propose(ctx, request(key, strings.Repeat("v", bytes)), propose.Client)
	if err != nil && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, propose.ErrTimeout) {
		t.Error(err)
	}
	return err == nil
}

func TestMemberServesAheadOfItsStalledWALButCommitsNothing(t *testing.T) {
	withStalledMember(t, 16<<20, func(t *testing.T, m *Member, release func()) {
		stored := m.AppliedIndex()
		for i := range 5 {
			key := fmt.Sprint("k", stored, i)
			if !putSoon(t, m, key, 10) {
				t.Fatal("a put waits for the stalled disk")
			}
			if _, found := read(t, m, key); !found {
				t.Errorf("%s cannot be read", key)
			}
			wait.Advance(m.cfg.Heartbeat)
		}
		if index, _ := m.backend.Durable(); index > stored || m.replicate.UnsyncedBytes() == 0 {
			t.Errorf("the database is at %d and the WAL at %d, with %d unsynced bytes", index, stored, m.replicate.UnsyncedBytes())
		}
		if announced := m.board.Local(); max(announced.Applied, announced.Stored) > stored {
			t.Errorf("the member announces %+v with a WAL that ends at %d", announced, stored)
		}
		release()
		wait.Advance(time.Second)
		if index, _ := m.backend.Durable(); index != m.AppliedIndex() || m.replicate.UnsyncedBytes() != 0 {
			t.Errorf("after the stall, the database is at %d of %d", index, m.AppliedIndex())
		}
	})
}

func TestPutsWaitAtTheGateBeyondTheUnsyncedBytes(t *testing.T) {
	withStalledMember(t, 10_000, func(t *testing.T, m *Member, release func()) {
		gate := m.replicate.Gates()["raft-unsynced-bytes"]
		if !putSoon(t, m, "below", 9000) || gate.Stats().Waiting != 0 {
			t.Error("a put below the limit waits")
		}
		if putSoon(t, m, "above", 1000) || gate.Stats().Waiting != 1 {
			t.Errorf("a put above the limit does not wait at the gate: %+v", gate.Stats())
		}
		release()
		if !putSoon(t, m, "after", 1000) || gate.Stats().Waiting != 0 {
			t.Error("a put waits after the stall")
		}
	})
}

func TestZeroUnsyncedBytesWaitsForTheLocalSyncUntilItIsRaised(t *testing.T) {
	withStalledMember(t, 0, func(t *testing.T, m *Member, release func()) {
		defer release()
		if putSoon(t, m, "waits", 1) {
			t.Error("a put was acknowledged before the local sync")
		}
		for _, value := range []string{"1MiB", "0"} {
			change := settings.Change{Name: "raft-unsynced-bytes", Value: value}
			if _, err := m.Settings().Change([]settings.Change{change}, "test"); err != nil {
				t.Fatal(err)
			}
			if got := putSoon(t, m, "k", 1); got != (value != "0") {
				t.Errorf("with %s, a put succeeds: %t", value, got)
			}
		}
	})
}
