package archive

import (
	"sync"
	"time"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/tracing/metrics"
)

// OldBase returns a probe with the rule of SluiceArchiveBaseOld: the log is still uploaded, but no base has been for
// two days. The probe must be called regularly.
func (m Metrics) OldBase() func() []condition.Condition {
	var mu sync.Mutex // guards the next two
	var objects float64
	var uploaded time.Time
	return func() []condition.Condition {
		mu.Lock()
		defer mu.Unlock()
		if n := metrics.Value(m.objects); n > objects {
			objects, uploaded = n, time.Now()
		}
		taken := int64(metrics.Value(m.newestBase))
		age := time.Since(time.Unix(taken, 0))
		return condition.If(taken > 0 && age > 48*time.Hour && time.Since(uploaded) < time.Hour,
			condition.Archive.Warn("The newest base snapshot that {member} knows is %s old.", text.Duration(age)))
	}
}
