//go:build integration || long

package operations

import (
	"context"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sluice/server/rpc/lockpb"
	"sluice/tests/testkit"
)

func TestHistoryNamesAdministratorsChangedFlagsAndTheReasonOfAFailure(t *testing.T) {
	t.Parallel()
	c := startCluster(t, testkit.Sluice(t), testkit.Sluice(t), testkit.Sluice(t))
	leader, changed, failing := c.Members[0], c.Members[1], c.Members[2]
	makeLeader(t, "", c, leader)
	client := connect(t, "", leader)
	check(t, errOf(client.RoleAdd(bounded(t), "readers")))
	check(t, errOf(client.Defragment(bounded(t), client.Endpoints()[0])))

	check(t, changed.Stop())
	changed.Extra = append(changed.Extra, "--max-concurrent-streams=77")
	startAs(t, changed, testkit.Sluice(t))

	// The member can write neither its log nor its history, so only its peers can keep the reason.
	check(t, unix.Prlimit(failing.PID(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: 1, Max: 1}, nil))
	putRevision(t, client, "k")
	awaitHistory(t, leader, lastHour, `m1 started Sluice \S+ with a new data directory`, `127.0.0.1 called RoleAdd for readers`,
		`127.0.0.1 called Defragment on m1`, `m2 started with a change of max-concurrent-streams: 77 instead of the default`,
		`m3 cannot go on, and stops: stage .*file too large`)
}

func TestHistoryNamesALockHolderAndAMemberThatCannotStart(t *testing.T) {
	t.Parallel()
	c := startCluster(t, testkit.Sluice(t), testkit.Sluice(t), testkit.Sluice(t))
	leader, emptied := c.Members[0], c.Members[1]
	makeLeader(t, "", c, leader)
	client := connect(t, "", leader)
	lock := func(timeout time.Duration) error {
		lease, err := client.Grant(bounded(t), 600)
		check(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		request := &lockpb.LockRequest{Name: []byte("/locks/job"), Lease: int64(lease.ID)}
		return errOf(lockpb.NewLockClient(client.ActiveConnection()).Lock(ctx, request))
	}
	check(t, lock(time.Minute))
	if lock(5*time.Second) == nil {
		t.Fatal("the lock has two holders")
	}

	check(t, emptied.Stop())
	check(t, os.RemoveAll(emptied.Dir))
	check(t, emptied.Spawn())
	awaitHistory(t, leader, lastHour, `for a lock that is held by 127.0.0.1 with the lease \w+, as /locks/job/`,
		`m2 cannot start: member \w+ has already been bootstrapped`, `for \d min: m2 is not connected`)
}
