//go:build long

package operations

import (
	"context"
	"errors"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/tests/testkit"
)

func TestCorruptLeaderRaisesAlarmForItself(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string][]string{
		"periodic":   {"--corrupt-check-time=100ms"},
		"compaction": {"--feature-gates=CompactHashCheck=true", "--compact-hash-check-time=100ms"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, corrupt := corruptCluster(t)
			corrupt.Extra = flags
			check(t, corrupt.Start(t.Context()))
			client := connect(t, "", corrupt)
			if name == "compaction" {
				check(t, errOf(client.Compact(bounded(t), 2)))
				for _, d := range c.Members {
					eventually(t, func(context.Context) error {
						if !strings.Contains(d.Log(), "finished scheduled compaction") {
							return errors.New("the compaction has not finished")
						}
						return nil
					})
				}
			}
			makeLeader(t, "", c, corrupt)
			eventually(t, func(ctx context.Context) error {
				r, err := client.AlarmList(ctx)
				if err != nil || len(r.Alarms) == 0 {
					return errors.Join(errors.New("no alarm"), err)
				}
				for _, a := range r.Alarms {
					if a.MemberID != r.Header.MemberId || a.Alarm != pb.AlarmType_CORRUPT {
						t.Errorf("got %v, want CORRUPT for %d", a, r.Header.MemberId)
					}
				}
				return nil
			})
		})
	}
}

func TestInitialCheckRefusesOnlyCorruptMember(t *testing.T) {
	t.Parallel()
	gates := []string{"--feature-gates=InitialCorruptCheck=true", "--feature-gates=CompactHashCheck=true"}
	c, corrupt := corruptCluster(t)
	corrupt.Extra = gates
	if err := corrupt.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "found data inconsistency") {
		t.Fatalf("starting the corrupt member: got %v, want a refusal", err)
	}
	corrupt.Extra = gates[1:]
	check(t, corrupt.Start(t.Context()))
	intact := c.Members[0]
	check(t, intact.Stop())
	intact.Extra = gates
	check(t, intact.Start(t.Context()))
	testkit.AwaitLog(t, intact, "differs from the majority")
}
