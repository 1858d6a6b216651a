//go:build integration || long

package operations

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// awaitHistory waits until sluice status with some flags prints all patterns, and returns its output.
func awaitHistory(t *testing.T, d *process.Daemon, flags []string, patterns ...string) (out string) {
	t.Helper()
	eventually(t, func(context.Context) error {
		var err error
		out, err = runSluice(t, append([]string{"status", "--data-dir", d.Dir}, flags...)...)
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(regexp.MustCompile(`\s+`).ReplaceAllString(out, " ")) {
				return errors.Join(fmt.Errorf("no %q in:\n%s", pattern, out), err)
			}
		}
		return nil
	})
	return out
}

var lastHour = []string{"--since", "1h"}

func TestHistoryKeepsALeadersDeathThroughRestartsAndADamagedFile(t *testing.T) {
	t.Parallel()
	c := startCluster(t, testkit.Sluice(t), testkit.Sluice(t), testkit.Sluice(t))
	dying, second, third := c.Members[0], c.Members[1], c.Members[2]
	makeLeader(t, "", c, dying)
	check(t, errOf(runSluice(t, "tune", "--data-dir", second.Dir, "mailbox-propose=99", "admission-shares=prefix=x:weight=5")))
	check(t, errOf(connect(t, "", second).Compact(bounded(t), putRevision(t, connect(t, "", second), "k"))))
	time.Sleep(2 * time.Second) // the members sample their leader once a second
	dying.Kill()
	patterns := []string{
		`PROBLEM: \S+ \S+ for \d min: m1 is not connected`, `m2 started Sluice`, `compacted up to revision 2`,
		`m[23] became the leader in term \d, because m1 had stopped or was cut off`,
		`On m2, mailbox-propose was changed from 4096 to 99 by socket`, `On m2, admission-shares was changed by socket`,
	}
	awaitHistory(t, third, lastHour, append(patterns, `No history from m1`)...)
	awaitHistory(t, third, []string{"--at", "1s"}, `PROBLEM: m1 is not connected`, `Advice: m1 is not connected`)
	check(t, third.Stop())
	awaitHistory(t, second, lastHour, append(patterns, `No history from m1 and m3`)...)
	check(t, second.Stop())

	file := filepath.Join(third.Dir, "member", "incidents", "0000000000")
	check(t, os.WriteFile(file, []byte("damaged"), 0o600))
	check(t, c.Start(t.Context()))
	for _, d := range c.Members {
		out := awaitHistory(t, d, lastHour, append(patterns, `m1 started Sluice \S+ after a crash`, `m2 is stopping`)...)
		worst := regexp.MustCompile(`min: m1 is not connected[^']*'(.*)'`).FindStringSubmatch(out)[1]
		// Only m2's record is left. Its advice begins with the lost quorum if it has looked after m3's stop.
		awaitHistory(t, d, []string{"--at", worst}, `PROBLEM: m1 is not connected`,
			`Advice: (There is no leader.* - )?m1 is not connected`)
	}
	wantSluiceError(t, "no member has a record", "status", "--data-dir", third.Dir, "--at", "2h")
}

func TestEtcdAndTheLastReleaseStartBesideAHistory(t *testing.T) {
	t.Parallel()
	c := startCluster(t, testkit.Sluice(t), need.Release(t, "0.10.0"), need.Oracle(t).Etcd)
	d := c.Members[0]
	awaitHistory(t, d, lastHour, `m1 started Sluice`, `No history from m2 and m3`, `OK: No incident`)
	for _, program := range []string{need.Oracle(t).Etcd, need.Release(t, "0.10.0"), need.LatestRelease(t), testkit.Sluice(t)} {
		check(t, d.Stop())
		startAs(t, d, program)
	}
	awaitHistory(t, d, lastHour, `m1 started Sluice.* m1 is stopping.* m1 started Sluice`)
}

func TestMemberThatWaitsLongForItsFirstDataSurvivesAndRestarts(t *testing.T) {
	t.Parallel()
	c := testkit.StartCluster(t, testkit.Spec{Size: 1, Flags: []string{"--snapshot-count=10", "--snapshot-catchup-entries=5"}})
	client := connect(t, "", c.Members[0])
	for range 300 {
		putRevision(t, client, "k")
	}
	learner, err := c.Announce(bounded(t), testkit.Sluice(t), true)
	check(t, err)
	flags := learner.Extra
	learner.Extra = append(slices.Clip(flags), "--listen-peer-urls=http://127.0.0.1:0") // no snapshot can reach it
	check(t, learner.Spawn())
	eventually(t, func(context.Context) error { return errOf(runSluice(t, "tune", "--data-dir", learner.Dir)) })
	time.Sleep(8 * time.Second) // the history begins after 5 s
	for _, command := range []string{"status", "status --since 1h", "status --at 1s", "top", "tune --advise"} {
		out, err := runSluice(t, append(strings.Fields(command), "--data-dir", learner.Dir, "--timeout", "2s")...)
		if strings.Contains(fmt.Sprint(out, err, learner.Log()), "panic") || learner.HasExited() {
			t.Fatalf("%s: %s, %v\n%s", command, out, err, learner.Log())
		}
	}
	learner.Kill()
	learner.Extra = flags
	check(t, learner.Spawn())
	awaitHistory(t, learner, lastHour, `m2 started Sluice`)
	check(t, c.Promote(bounded(t), learner))
}
