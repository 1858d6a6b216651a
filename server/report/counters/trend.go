package counters

import (
	"math"
	"slices"
	"time"

	"sluice/internal/text"
)

// Compaction says what compacts a database's history.
type Compaction string

// The values of Compaction.
const (
	CompactionAutomatic Compaction = "automatic" // this member compacts while it leads
	CompactionRecent    Compaction = "recent"    // a client or another member has compacted within the last hour
	CompactionStopped   Compaction = "stopped"   // not within the last hour
	CompactionNever     Compaction = "never"
	CompactionUnknown   Compaction = "unknown" // not since this member started, less than an hour ago
)

// Capacity is a member's outlook on its space.
type Capacity struct {
	Growth          float64    `json:"growth_bytes"`        // of the database file, per second; 0 unless it is steady
	FullIn          float64    `json:"full_in_s,omitempty"` // until the quota, at that rate
	Compaction      Compaction `json:"compaction"`
	CompactRevision int64      `json:"compact_revision"`
	LowVolume       string     `json:"low_volume,omitempty"` // describes a volume that is down to its reserve
}

// Compacts reports whether anything compacts the database.
func (c Capacity) Compacts() bool {
	return c.Compaction == CompactionAutomatic || c.Compaction == CompactionRecent
}

// TimeLeft formats FullIn. It is empty if the database does not grow steadily.
func (c Capacity) TimeLeft() string {
	const year = 365 * 24 * time.Hour
	switch {
	case c.FullIn <= 0:
		return ""
	case c.FullIn > year.Seconds():
		return "over a year"
	}
	return text.Duration(time.Duration(c.FullIn * float64(time.Second)))
}

const (
	// SampleEvery is how often a Trend needs a reading.
	SampleEvery = 10 * time.Second
	// CompactionPause is the time without a compaction after which it counts as stopped.
	CompactionPause = time.Hour
	// steadyParts is the number of parts of a window. Growth is steady if each has at least steadyShare of it.
	steadyParts = 3
	steadyShare = 0.1
)

// windows are the periods over which growth is measured. The shortest one with steady growth counts.
var windows = []time.Duration{time.Minute, 10 * time.Minute, time.Hour}

// Reading is the state of a database at one moment.
type Reading struct {
	At              time.Time
	Size, Quota     int64 // Quota is 0 for none
	CompactRevision int64
	AutoCompaction  bool
	LowVolume       string // see Capacity
}

// Trend follows one database over the last hour. The zero value is ready to use.
//
// It follows the size of the file, which is what the quota limits. Unlike the bytes in use, that size is constant
// while compaction keeps up with the writes.
type Trend struct {
	samples         []sample // oldest first
	compactRevision int64
	compactSince    time.Time // when compactRevision was first seen
	compacted       bool      // compactRevision has changed since the first reading
}

type sample struct {
	at   time.Time
	size int64
}

// Observe records a reading and returns the outlook.
func (t *Trend) Observe(r Reading) Capacity {
	if len(t.samples) == 0 || r.CompactRevision != t.compactRevision {
		t.compactRevision, t.compactSince, t.compacted = r.CompactRevision, r.At, len(t.samples) > 0
	}
	t.record(sample{r.At, r.Size})
	c := Capacity{Compaction: t.compaction(r), CompactRevision: max(r.CompactRevision, 0), LowVolume: r.LowVolume}
	for _, window := range windows {
		c.Growth = t.growth(sample{r.At, r.Size}, window)
		if c.Growth > 0 {
			break
		}
	}
	if c.Growth > 0 && r.Size < r.Quota {
		c.FullIn = math.Ceil(float64(r.Quota-r.Size) / c.Growth)
	}
	return c
}

func (t *Trend) record(s sample) {
	if len(t.samples) > 0 {
		switch last := t.samples[len(t.samples)-1]; {
		case s.size < last.size: // a defragmentation or a snapshot has replaced the file
			t.samples = t.samples[:0]
		case s.at.Sub(last.at) < SampleEvery/2:
			return
		}
	}
	t.samples = append(t.samples, s)
	if i := t.before(s.at.Add(-slices.Max(windows))); i > 0 {
		t.samples = slices.Delete(t.samples, 0, i)
	}
}

// before returns the index of the newest sample that is not after at, or -1.
func (t *Trend) before(at time.Time) int {
	i, found := slices.BinarySearchFunc(t.samples, at, func(s sample, at time.Time) int { return s.at.Compare(at) })
	if found {
		return i
	}
	return i - 1
}

// growth returns the bytes per second over a window, or 0 if the growth came in a burst or has ended.
func (t *Trend) growth(now sample, window time.Duration) float64 {
	first := t.before(now.at.Add(-window))
	if first < 0 {
		return 0
	}
	start, end := t.samples[first], now
	total := float64(now.size - start.size)
	for part := range time.Duration(steadyParts) {
		begin := t.samples[t.before(now.at.Add(-window*(part+1)/steadyParts))]
		if float64(end.size-begin.size) < steadyShare*total {
			return 0
		}
		end = begin
	}
	return math.Round(total / now.at.Sub(start.at).Seconds())
}

func (t *Trend) compaction(r Reading) Compaction {
	switch {
	case r.AutoCompaction:
		return CompactionAutomatic
	case r.CompactRevision <= 0:
		return CompactionNever
	case r.At.Sub(t.compactSince) > CompactionPause:
		return CompactionStopped
	case t.compacted:
		return CompactionRecent
	}
	return CompactionUnknown
}
