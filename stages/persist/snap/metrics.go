package snap

import (
	"time"

	"sluice/tracing"
)

// Metrics of a Dir, in seconds. Nil ones are discarded.
type Metrics struct {
	Encode  tracing.Observer // etcd_debugging_snap_save_marshalling_duration_seconds
	DBFsync tracing.Observer // etcd_snap_db_fsync_duration_seconds
	DBSave  tracing.Observer // etcd_snap_db_save_total_duration_seconds
}

// SetMetrics makes d feed m. Call it before d is used concurrently.
func (d *Dir) SetMetrics(m Metrics) { d.metrics = m }

func observeSince(o tracing.Observer, start time.Time) {
	if o != nil {
		o.Observe(time.Since(start).Seconds())
	}
}
