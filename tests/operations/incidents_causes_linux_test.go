//go:build integration || long

package operations

import (
	"testing"

	"golang.org/x/sys/unix"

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
	awaitHistory(t, leader, lastHour, `m1 started Sluice \S+ without data`, `127.0.0.1 called RoleAdd for readers`,
		`127.0.0.1 called Defragment on m1`, `m2 started with a change of max-concurrent-streams: 77 instead of the default`,
		`m3 cannot go on, and stops: stage .*file too large`)
}
