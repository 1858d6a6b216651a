package notice

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"sluice/internal/condition"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func TestANoticeStandsForADayInItsOwnCluster(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		Post(zap.NewNop(), dir, 1, "was restored.")
		wait.Advance(standsFor - time.Second)
		var own, other condition.Set
		Show(zap.NewNop(), dir, 1, &own, prometheus.NewRegistry())
		Show(zap.NewNop(), dir, 2, &other, prometheus.NewRegistry())
		if len(own.List()) != 1 || len(other.List()) != 0 {
			t.Errorf("its cluster shows %v, and another %v", own.List(), other.List())
		}
		wait.Advance(time.Second)
		if len(own.List()) != 0 {
			t.Errorf("after a day, it shows %v", own.List())
		}
	})
}
