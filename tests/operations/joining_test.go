//go:build integration || long

package operations

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// startUnreachable lets a new member learn the term but none of the data, and stops it.
func startUnreachable(t *testing.T, d *process.Daemon) {
	t.Helper()
	flags := d.Extra
	d.Extra = append(slices.Clip(flags), "--listen-peer-urls=http://127.0.0.1:0") // no snapshot can reach it
	check(t, d.Spawn())
	eventually(t, func(context.Context) error {
		if log := d.Log(); !strings.Contains(log, "elected leader") {
			return fmt.Errorf("no leader in:\n%s", log)
		}
		return nil
	})
	check(t, d.Stop())
	if out, _ := doctorOf(t, d); !regexp.MustCompile(`last entry 0, commit index 0, term [1-9]`).MatchString(out) {
		t.Fatalf("the log is not empty, or has no term:\n%s", out)
	}
	d.Extra = flags
}

func TestMemberRestartsBeforeItsFirstSnapshotAfterAMembershipChange(t *testing.T) {
	t.Parallel()
	for name, learner := range map[string]bool{"learner": true, "second voter": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := testkit.StartCluster(t, testkit.Spec{Size: 1, Flags: []string{
				"--snapshot-count=10", "--snapshot-catchup-entries=5", "--max-learners=2", "--strict-reconfig-check=false",
			}})
			client := connect(t, "", c.Members[0])
			for range 300 {
				putRevision(t, client, "k")
			}
			d, err := c.Announce(bounded(t), testkit.Sluice(t), learner)
			check(t, err)
			startUnreachable(t, d)
			if learner {
				check(t, errOf(c.Announce(bounded(t), testkit.Sluice(t), true)))
			} else { // without this voter, its leader has no quorum
				eventually(t, func(ctx context.Context) error {
					status, err := client.Status(ctx, c.Members[0].Client)
					if err == nil && status.Leader != 0 {
						return fmt.Errorf("%x still leads", status.Leader)
					}
					return err
				})
			}
			check(t, d.Spawn())
			eventually(t, func(ctx context.Context) error {
				if d.HasExited() {
					t.Fatalf("the member has exited:\n%s", d.Log())
				}
				got, err := connect(t, "", d).Get(ctx, "k", clientv3.WithSerializable())
				if err == nil && got.Count == 0 {
					return errors.New("it has not caught up")
				}
				return err
			})
			eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, "after", "")) })
		})
	}
}
