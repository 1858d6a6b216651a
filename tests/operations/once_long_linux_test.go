//go:build long

package operations

import (
	"errors"
	"syscall"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// The values are large enough to fill the sockets to the paused leader, so proposals remain in the followers' queues.
func TestNoWriteTakesEffectTwiceWhenItsLeaderIsRolledBack(t *testing.T) {
	t.Parallel()
	for name, program := range map[string]string{
		"0.9.0": need.Release(t, "0.9.0"), "etcd-3.7": need.Oracle(t).Etcd,
	} {
		t.Run(name, func(t *testing.T) {
			c := testkit.StartCluster(t, testkit.Spec{Size: 3})
			leader := c.Members[0]
			makeLeader(t, "", c, leader)
			w := writeUniqueKeys(t, 128<<10, c.Members[1])
			check(t, leader.Signal(syscall.SIGSTOP))
			awaitSuccessor(t, c)
			leader.Kill()
			startAs(t, leader, program)
			w.verify(c)
			makeLeader(t, "", c, leader)
			if len(w.failures) > 0 || repeatedProposals(t, c.Members[1:]) == 0 {
				t.Errorf("want repeated proposals and no failure, got: %v", errors.Join(w.failures...))
			}
			testkit.SameHashes(bounded(t), t, c.Members...)
		})
	}
}
