// Package autocompact compacts history early when the database nears its quota.
//
// Every voter watches its own file, so the fullest one acts first. It compacts once 70% of its quota is occupied and
// the history takes half as much as is left. It keeps the newer half of the history, or as much as is left.
// A large value needs adjacent free pages, so a file can still grow. Package autodefrag then shrinks it.
//
// The retention always limits a compaction. It is measured in running time, so a member that has restarted keeps
// everything until the retention has passed. Watchers on any member limit it until 80% is occupied.
//
// A deletion turns live data into history without needing any space. So history also stays until later writes have
// taken a quarter as much as is left, 90% is occupied, or NOSPACE is raised.
package autocompact

import (
	"sort"
	"time"

	"sluice/stages/apply/mvcc"
)

const (
	start, urgent, full = 0.7, 0.8, 0.9 // of the quota
	strandedFor         = 5 * time.Minute
	// agesPerRetention is the number of samples that span the retention.
	agesPerRetention = 100
)

// reading is the state of the database at one moment.
type reading struct {
	running             time.Duration // since the member started
	total, inUse, quota int64         // bytes of the file
	revision            int64
	noSpace             bool // the alarm is raised
}

type core struct {
	retention time.Duration
	ages      []reading // oldest first; only the first can be older than the retention
	last      reading
	growth    growth
	// stranded is the free space that the file had when it last grew. It was of no use, so it counts as occupied for a
	// while. It may only have been pinned by a backup.
	stranded int64
	grewAt   time.Duration
}

// observe takes a reading, and reports whether plan may find something to do.
func (c *core) observe(r reading) bool {
	if r.total > c.last.total {
		c.stranded, c.grewAt = c.last.total-c.last.inUse, r.running
	} else if r.running-c.grewAt > strandedFor {
		c.stranded = 0
	}
	c.stranded, c.last = min(c.stranded, r.total-r.inUse), r
	c.growth.observe(r.revision, r.inUse+c.stranded, r.quota)
	if n := len(c.ages); n == 0 || r.running-c.ages[n-1].running >= c.retention/agesPerRetention {
		c.ages = append(c.ages, r)
	}
	for len(c.ages) > 1 && r.running-c.ages[1].running >= c.retention {
		c.ages = c.ages[1:]
	}
	return r.quota > 0 && float64(r.inUse+c.stranded) >= start*float64(r.quota)
}

// plan returns the revision to compact, or 0, and what has limited it, if anything. watched is the oldest revision that
// a watcher needs, or 0.
func (c *core) plan(store *mvcc.View, watched int64) (revision int64, limit string) {
	r, all, compacted := c.last, store.Census(store.Revision()).Total(), max(store.CompactRevision(), 0)
	quota := float64(r.quota)
	onDisk := func(bytes int64) float64 {
		return float64(bytes) * float64(r.inUse) / float64(all.LiveBytes+all.HistoryBytes+1)
	}
	pending := store.Reclaimable(compacted) // a compaction in progress will free it
	occupied, history := float64(r.inUse+c.stranded)-onDisk(pending), onDisk(all.HistoryBytes-pending)
	room := max(quota-occupied, 0)
	if occupied < start*quota || history < room/2 {
		return 0, ""
	}
	frees := func(rev int64) float64 { return onDisk(store.Reclaimable(rev) - pending) }
	revision = store.Revision()
	if watched > 0 && watched <= revision && occupied < urgent*quota {
		revision, limit = watched-1, "watchers" // an event carries the previous value, so that must stay too
	}
	if oldest := c.ages[0]; r.running-oldest.running < c.retention {
		return 0, "retention"
	} else if c.retention > 0 && oldest.revision < revision {
		revision, limit = oldest.revision, "retention"
	}
	if settled := c.growth.before(int64(room / 4)); settled < revision && occupied < full*quota && !r.noSpace {
		revision, limit = settled, "recent history"
	}
	gain, wanted := frees(revision), max(history/2, history-room)
	switch {
	case gain < max(room/8, quota/200): // it is not worth a walk over the index on every member
		return 0, limit
	case gain < wanted:
		return revision, limit
	}
	steps := sort.Search(int(revision-compacted), func(n int) bool { return frees(compacted+int64(n)) >= wanted })
	return compacted + int64(steps), ""
}
