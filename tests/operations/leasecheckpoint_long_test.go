//go:build long

package operations

import (
	"testing"
	"time"

	"sluice/tests/testkit"
)

func TestOnlyTheDefaultCheckpointsALeaseOfTwentySeconds(t *testing.T) {
	t.Parallel()
	for _, gate := range []string{"", "LeaseCheckpoint=true", "LeaseCheckpoint=false"} {
		t.Run(gate, func(t *testing.T) {
			t.Parallel()
			d := testkit.StartMember(t, "--feature-gates="+gate)
			client := connect(t, "", d)
			id := agedLease(t, client, restartOf(t, d))
			d.Kill()
			began := time.Now()
			testkit.Start(t, d)
			left := secondsLeft(t, client, id)
			if gate == "" && left >= checkpointedTTL-2 ||
				gate != "" && float64(left+1)+time.Since(began).Seconds() < checkpointedTTL {
				t.Errorf("%d s are left after a restart", left)
			}
		})
	}
}
