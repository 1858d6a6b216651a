// Package autocompact compacts history early when the data in use nears the quota.
//
// Every member records at which revision its data in use last was at each percentage of the quota. The lowest such
// percentage that is not compacted is the baseline. The leader compacts once the data in use is at 70% and has taken a
// third of the room above the baseline. It keeps the newer half of the growth since the baseline. So a database that is
// mostly live data is not compacted over and over, and requests that began recently keep their revision.
// A member that starts at 90% or more has seen no growth, and assumes that it was even across the history.
//
// The retention always limits a compaction. It is measured in running time, so a member that has restarted keeps
// everything until the retention has passed. Watchers on any member limit it until the data in use is at 90%.
package autocompact

import (
	"slices"
	"time"
)

const (
	startPercent  = 70
	urgentPercent = 90
	// agesPerRetention is the number of samples that span the retention.
	agesPerRetention = 100
)

// reading is the state of the database at one moment.
type reading struct {
	running         time.Duration // since the member started
	percent         int           // of the quota that is in use, from 0 to 100
	revision        int64
	compactRevision int64
}

// limit names what keeps a compaction from going as far as the quota requires.
type limit string

const (
	byRetention limit = "retention"
	byWatchers  limit = "watchers"
)

// plan is a decision. A zero revision means no compaction.
type plan struct {
	revision int64
	limit    limit
}

type core struct {
	retention time.Duration
	lastAt    [101]int64 // by percentage: the last revision at which no more was in use
	ages      []reading  // oldest first; only the first can be older than the retention
}

func (c *core) observe(r reading) {
	if c.ages == nil && r.percent >= urgentPercent { // there is no room to wait for growth, so assume that it was even
		for p := range r.percent {
			c.lastAt[p] = r.compactRevision + (r.revision-r.compactRevision)*int64(p)/int64(r.percent)
		}
	}
	for p := r.percent; p < len(c.lastAt); p++ {
		c.lastAt[p] = r.revision
	}
	if n := len(c.ages); n == 0 || r.running-c.ages[n-1].running >= c.retention/agesPerRetention {
		c.ages = append(c.ages, r)
	}
	for len(c.ages) > 1 && r.running-c.ages[1].running >= c.retention {
		c.ages = c.ages[1:]
	}
}

// plan decides for the reading that was observed last. watched is the oldest revision that a watcher needs, or 0.
func (c *core) plan(r reading, watched int64) plan {
	baseline := slices.IndexFunc(c.lastAt[:], func(revision int64) bool { return revision > max(r.compactRevision, 0) })
	if baseline < 0 || r.percent < max(startPercent, baseline+max(1, (100-baseline)/3)) {
		return plan{}
	}
	p := plan{revision: c.lastAt[(baseline+r.percent)/2]}
	// An event carries the previous value, which a compaction at the event's own revision would remove.
	if watched > 0 && watched <= p.revision && r.percent < urgentPercent {
		p = plan{watched - 1, byWatchers}
	}
	if oldest := c.ages[0]; r.running-oldest.running < c.retention {
		p = plan{0, byRetention}
	} else if oldest.revision < p.revision {
		p = plan{oldest.revision, byRetention}
	}
	if p.revision <= r.compactRevision {
		p.revision = 0
	}
	return p
}
