package archive

import (
	"cmp"
	"time"

	"sluice/runtime/backup/archive/format"
)

const (
	// A new base is taken after this many segments, or this much log, so that a restore has little to replay.
	chainSegmentsMin  = 10_000
	chainSegmentsMax  = 40_000   // each survey lists them
	segmentWorthBytes = 16 << 10 // between those limits, a chain has one segment for this much of the database
	chainBytesMin     = 256 << 20
	chainSizeFactor   = 4 // times the database
	chainAgeMax       = 24 * time.Hour

	// stagedMax is how long a base waits for the log to reach it.
	stagedMax = time.Minute
	// baseDelayMax is the longest pause between bases that fail or get lost.
	baseDelayMax = 10 * time.Minute
)

// chain is the uploader's state of the newest base, and of the next one.
type chain struct {
	base     format.Base
	baseKeys string    // its fingerprint; empty if it has no label
	baseAt   time.Time // when it was taken, by the monotonic clock
	segments int       // since base
	bytes    int64     // that this member has uploaded since base

	waitingSince time.Time // for a peer to close a gap
	rootless     bool      // the segments up to the cursor continue the base in flight, and no complete one
	pinnedIndex  uint64    // of the base in flight
	pinnedStamp  stamp
	stagedAt     time.Time // since when that base lacks only its manifest; zero if it does not
}

// pace is what the uploader has learned about the store. It outlasts an epoch.
type pace struct {
	segmentShift, quickSegments int // segments hold objectBytes>>segmentShift
	partBytes                   int // 0 is objectBytes

	pinnedAt   time.Time
	baseDelay  time.Duration
	nextBaseAt time.Time
}

func (p *pace) segmentBytes() int64 { return objectBytes >> p.segmentShift }

// segmentEnded adapts the size of segments to the store.
func (p *pace) segmentEnded(took time.Duration, bytes int64, err error) {
	if err == nil && took < slowUpload {
		p.quickSegments++
		if p.quickSegments%growAfter == 0 {
			p.segmentShift = max(p.segmentShift-1, 0)
		}
		return
	}
	for p.quickSegments = 0; bytes > objectBytesMin && p.segmentBytes() > max(bytes/2, objectBytesMin); {
		p.segmentShift++
	}
}

func (c *core) setBase(base format.Base, keys string, at time.Time) {
	c.base, c.baseKeys, c.baseAt, c.segments, c.bytes = base, keys, at, 0, 0
	c.broken = nil
	if base.Index != 0 {
		c.baseIndex, c.used = base.Index, true
	}
}

// want asks for a base that has the entry at index.
func (c *core) want(index uint64) {
	if index > c.wanted {
		c.wanted, c.nextBaseAt = index, time.Time{}
	}
}

// baseWanted reports whether an operator or a change of the recipients is waiting for a base.
func (c *core) baseWanted() bool {
	return c.base.Index < c.wanted && c.wanted <= c.newest().index || c.baseKeys != "" && c.baseKeys != c.keys
}

// chainIsLong reports whether a routine base is due.
func (c *core) chainIsLong(databaseBytes int64) bool {
	ageMax := min(cmp.Or(c.retention()/2, chainAgeMax), chainAgeMax)
	segmentsMax := min(max(databaseBytes/segmentWorthBytes, chainSegmentsMin), chainSegmentsMax)
	return int64(c.segments) >= segmentsMax || c.bytes >= max(chainBytesMin, chainSizeFactor*databaseBytes) ||
		c.segments > 0 && c.logging.began.Sub(c.baseAt) >= ageMax
}

func (c *core) baseDue(in cluster) bool {
	broken := c.cursor.Index == 0 && (c.pending() || c.archived < min(c.reach, c.newest().index))
	unlabelled := c.base.Index != 0 && c.baseKeys != c.keys
	if !broken && !unlabelled && !c.baseWanted() && !c.chainIsLong(in.databaseBytes) {
		if !c.basing.busy {
			c.basing.succeed(in.now) // another member has taken it, or the log has caught up
		}
		return false
	}
	// A history gets its first object only after the peers have learned its name, so a failover does not split it.
	if in.now.Before(c.nextBaseAt) || in.members > 1 && in.now.Sub(c.adopted) < c.election+tick {
		return false
	}
	// After an outage of the store, a peer that is still backing off gets the time to close the gap.
	for _, p := range in.peers {
		if c.cursor.Index == 0 && c.gap() && continues(p) && in.now.Sub(c.waitingSince) < 2*retryDelayMax {
			return false
		}
	}
	return true
}

// pinned notes that the database is being copied. The pause before the next base doubles unless this one is routine, so
// a store that loses or refuses bases is not flooded.
func (c *core) pinned(now time.Time, root format.Position, databaseBytes int64) {
	routine := c.cursor.Index != 0 && c.basing.failure == nil && c.chainIsLong(databaseBytes)
	c.baseDelay = min(2*c.baseDelay, baseDelayMax)
	if routine || now.Sub(c.pinnedAt) > 2*baseDelayMax {
		c.baseDelay = tick
	}
	c.pinnedAt, c.nextBaseAt = now, now.Add(c.baseDelay)
	c.pinnedIndex, c.pinnedStamp = root.Index, c.clock.stamp(now, now).after(c.endTime)
	// Segments follow the base while it is in flight. The WAL might not last until a large base is complete.
	if c.cursor.Index == 0 {
		c.cursor, c.rootless, c.failed = root, true, nil
	}
}

func (c *core) partsUploaded(now time.Time, partBytes int, err error) {
	c.partBytes = partBytes
	if err != nil {
		c.based(now, format.Base{}, err)
		return
	}
	c.stagedAt, c.reach = now, max(c.reach, c.pinnedIndex)
}

// manifestDue completes a base once the log has reached it. Uploads continue from the newest base, so the entries
// before it would be skipped.
func (c *core) manifestDue(now time.Time) bool {
	reached := c.cursor.Index == 0 || c.cursor.Index >= c.pinnedIndex
	return !c.stagedAt.IsZero() && (reached || now.Sub(c.stagedAt) > stagedMax)
}

// based ends the upload of a base, and reports whether it follows a gap. Bases take at most half of the time.
func (c *core) based(now time.Time, base format.Base, err error) (gap bool) {
	if rest := now.Add(now.Sub(c.basing.began)); rest.After(c.nextBaseAt) {
		c.nextBaseAt = rest
	}
	rootless := c.rootless
	c.rootless = false
	if err != nil {
		c.basing.fail(now, err, retryDelayMax)
		c.waitingSince = now
		if rootless {
			c.cursor, c.failed = format.Position{}, nil
		}
		return false
	}
	c.basing.succeed(now)
	gap = c.baseIndex != 0 && (rootless || c.cursor.Index < base.Index)
	if gap {
		c.gapAt, c.gapRevision = now, base.Revision
	}
	if c.cursor.Index < base.Index {
		c.cursor, c.endTime, c.failed = base.Root(), base.Time, nil
	}
	c.setBase(base, c.keys, c.pinnedAt)
	c.setArchived(c.cursor.Index)
	c.oldest = cmp.Or(c.oldest, base.Time)
	return gap
}
