//go:build integration || long

package operations

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestTrialWithALearnerMatchesEtcdAndLeavesItsMembership(t *testing.T) {
	t.Parallel()
	tools := need.Oracle(t)
	c := startCluster(t, tools.Etcd, tools.Etcd, tools.Etcd)
	client := connect(t, "", c.Members...)
	write := func() (revision int64) {
		for i := range 10 {
			eventually(t, func(ctx context.Context) error {
				r, err := client.Put(ctx, fmt.Sprint("k", i%3), "v")
				if err == nil {
					revision = r.Header.Revision
				}
				return err
			})
		}
		return revision
	}
	check(t, errOf(client.Compact(bounded(t), write())))

	o := newOperator(t, readCommands(t, "../../docs/migrating.md"), "A trial with a learner")
	o.healthy = c.Members
	learner := testkit.Member(t, testkit.Sluice(t))
	learner.Name = "trial"
	t.Cleanup(learner.Kill)
	o.run(0, learner, nil)
	id, revision := o.memberID(learner), write()
	for _, d := range append(slices.Clone(c.Members), learner) {
		patiently.Metric(t, d, "etcd_debugging_mvcc_current_revision", float64(revision))
	}

	out := o.run(1, learner, nil)
	if !regexp.MustCompile(`(?s)history agree.*m1, m2 and m3.*values agree.*trial and m1`).MatchString(out) {
		t.Errorf("want all four members compared in:\n%s", out)
	}

	check(t, learner.Stop())
	o.run(2, learner, words{"ID": id})
	write()
	list, err := client.MemberList(bounded(t))
	if err != nil || len(list.Members) != 3 {
		t.Errorf("after the trial: %v, %v", list, err)
	}
}
