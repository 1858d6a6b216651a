//go:build long

package operations

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestScrubFencesADamagedLeaderUntilAPassAgrees(t *testing.T) {
	t.Parallel()
	program := testkit.Sluice(t)
	c := newCluster(t, program, program, program)
	for _, d := range c.Members {
		d.Extra = append(d.Extra, scrubContinuously)
	}
	check(t, c.Start(t.Context()))
	victim, sound := c.Members[0], c.Members[1]
	makeLeader(t, "", c, victim)
	client := connect(t, "", victim)
	eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, "k", scrubbedValue)) })
	scrubReplace(t, victim, "original value", "modified value")

	patiently.Metric(t, victim, "sluice_member_fenced", 1)
	if patiently.Metric(t, sound, "sluice_scrub_mismatch", 1)["sluice_member_fenced"] != 0 {
		t.Error("a sound member is fenced")
	}

	// Without periodic passes, only the member's own request can lift its fence.
	c.Kill()
	path := filepath.Join(victim.Dir, "member/snap/db")
	db, err := os.ReadFile(path)
	check(t, err)
	check(t, os.WriteFile(path, bytes.ReplaceAll(db, []byte("modified value"), []byte("original value")), 0o600))
	for _, d := range c.Members {
		d.Extra = append(d.Extra, "--scrub-interval=0")
	}
	check(t, c.Start(t.Context()))
	eventually(t, func(context.Context) error {
		if !strings.Contains(victim.Log(), "lifted the fence") {
			return errors.New("still fenced:\n" + victim.Log())
		}
		return nil
	})
}

func TestSingleMemberReportsDamageAndKeepsServing(t *testing.T) {
	t.Parallel()
	c := newCluster(t, testkit.Sluice(t))
	d := c.Members[0]
	d.Extra = append(d.Extra, scrubContinuously)
	check(t, c.Start(t.Context()))
	client := connect(t, "", d)
	check(t, errOf(client.Put(bounded(t), "k", scrubbedValue)))
	awaitCleanScrub(t, d)
	scrubReplace(t, d, "original value", "modified value")
	patiently.Metric(t, d, "sluice_scrub_mismatches_total", 3)
	check(t, errOf(client.Put(bounded(t), "other", "value")))
}

// scrubHistory writes records whose stored form could depend on the program that applies and compacts them.
func scrubHistory(t *testing.T, client *clientv3.Client, prefix string) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		lease, err := client.Grant(ctx, 600)
		if err != nil {
			return err
		}
		var last *clientv3.TxnResponse
		for _, ops := range [][]clientv3.Op{
			{clientv3.OpPut(prefix+"a", ""), clientv3.OpPut(prefix+"b", "1"), clientv3.OpPut(prefix+"c", "1")},
			{clientv3.OpPut(prefix+"a", "2", clientv3.WithLease(lease.ID)), clientv3.OpDelete(prefix + "b")},
			{clientv3.OpPut(prefix+"d", "3"), clientv3.OpDelete(prefix + "c")},
		} {
			if last, err = client.Txn(ctx).Then(ops...).Commit(); err != nil {
				return err
			}
		}
		if _, err := client.Compact(ctx, last.Header.Revision, clientv3.WithCompactPhysical()); err != nil {
			return err
		}
		return errOf(client.Put(ctx, prefix+"c", "4"))
	})
}

func TestScrubRaisesNoFalseAlarmWithOtherPrograms(t *testing.T) {
	t.Parallel()
	for name, other := range map[string]func(*testing.T) string{
		"etcd":             func(t *testing.T) string { return need.Oracle(t).Etcd },
		"previous release": func(t *testing.T) string { return need.FirstRelease(t) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			program := testkit.Sluice(t)
			c := newCluster(t, program, program, other(t))
			for _, d := range c.Members[:2] {
				d.Extra = append(d.Extra, scrubContinuously)
			}
			check(t, c.Start(t.Context()))
			first, last := c.Members[0], c.Members[2]
			scrubHistory(t, connect(t, "", last), "mixed/")
			enableAuth(t, last)
			awaitCleanScrub(t, first)
			awaitCleanScrub(t, c.Members[1])
			if strings.Contains(testkit.WholeLog(t, first), `"kind":"compared"`) {
				t.Errorf("a mixed cluster ran a periodic comparison:\n%s", first.Log())
			}

			// The other program's directory then agrees with the rest, with auth enabled and under both alarms.
			check(t, last.Stop())
			last.Extra = append(last.Extra, scrubContinuously)
			startAs(t, last, program)
			maintenance := pb.NewMaintenanceClient(connect(t, "root", first).ActiveConnection())
			for _, alarm := range []pb.AlarmType{pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT} {
				raise := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 1, Alarm: alarm}
				eventually(t, func(ctx context.Context) error { return errOf(maintenance.Alarm(ctx, raise)) })
			}
			before := strings.Count(last.Log(), `"kind":"compared"`)
			eventually(t, func(context.Context) error {
				if strings.Count(last.Log(), `"kind":"compared"`) < before+2 {
					return errors.New("no comparison:\n" + last.Log())
				}
				return nil
			})
			awaitCleanScrub(t, last)
		})
	}
}
