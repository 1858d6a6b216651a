package archive

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func TestAnOldBaseIsAConditionOnlyWhileTheLogGrows(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := NewMetrics(prometheus.NewRegistry())
		probe := m.OldBase()
		m.newestBase.Set(float64(time.Now().Unix()))
		for _, step := range []struct {
			after   time.Duration
			uploads float64
			want    int
		}{{47 * time.Hour, 1, 0}, {2 * time.Hour, 0, 0}, {time.Minute, 1, 1}, {2 * time.Hour, 0, 0}} {
			wait.Advance(step.after)
			m.objects.Add(step.uploads)
			if got := probe(); len(got) != step.want {
				t.Errorf("%+v: got %+v", step, got)
			}
		}
	})
}
