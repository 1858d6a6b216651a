//go:build long

package chaos

import (
	"fmt"
	"testing"
)

func TestEveryKindOfPowerLossInAStallLosesNothing(t *testing.T) {
	t.Parallel()
	for _, members := range [][]string{{"sluice", "sluice", "sluice"}, {"sluice", "etcd3.6", "etcd"}} {
		for _, successor := range []string{"sluice", "etcd"} {
			t.Run(fmt.Sprintf("beside %s, restart as %s", members[1], successor), func(t *testing.T) {
				t.Parallel()
				var rounds []powerLoss
				for _, v := range []victims{theLeader, aFollower, everyone} {
					rounds = append(rounds, powerLoss{v, walOnly, successor}, powerLoss{v, wholeDisk, successor})
				}
				runPowerLosses(t, members, rounds)
			})
		}
	}
}
