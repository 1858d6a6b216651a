package archive

import (
	"cmp"
	"errors"
	"math/bits"
	"slices"
	"time"

	"sluice/runtime/internal/announce"
	"sluice/runtime/internal/recovery/archive/format"
)

const (
	// uploadInterval is the time between segments, unless there is a backlog.
	uploadInterval = time.Second
	// objectBytes is the size of a part, and about the most that a segment holds, before compression.
	objectBytes = 2 << 20
	marksMax    = 16384

	// A new base is taken after this many segments, or this much log, so that a restore has little to replay.
	chainSegmentsMax = 10_000
	chainBytesMin    = 256 << 20
	chainSizeFactor  = 4 // times the database
	chainAgeMax      = 24 * time.Hour

	// stagedMax is how long a base waits for the log to reach it.
	stagedMax = time.Minute

	surveyInterval = time.Minute
	pruneInterval  = time.Hour
	retryDelayMax  = 8 * time.Second
	baseDelayMax   = 30 * time.Second
	// failingAfter is how long an uploader fails before the next member tries as well.
	failingAfter = 10 * time.Second
	// hungAfter is how long a survey or an upload may run before it counts as failing. A dead mount returns no error.
	hungAfter = 45 * time.Second
)

// errGap means that the entries after the archive's end are no longer available.
var errGap = errors.New("the log no longer continues the archive")

// cluster is what the core knows of its surroundings at one moment.
type cluster struct {
	now           time.Time
	leader        uint64
	members       int
	peers         map[uint64]announce.Archive // those that are connected, archive and are not fenced
	eligible      bool                        // this member has joined and is not fenced
	suspect       bool                        // a scrub mismatch is unresolved, so old bases may be needed
	stopping      bool
	databaseBytes int64
}

// jobs is the work to start. The fields are independent.
type jobs struct {
	survey   bool
	segment  []mark // to upload after core.cursor
	parts    bool   // of a new base
	manifest bool   // of the staged base
	prune    bool
}

// survey is what a listing of the store says about the newest chain.
type survey struct {
	history  string
	base     format.Base     // zero if there is no chain
	end      format.Position // of the chain
	cursor   format.Position // to continue from; zero if this member cannot
	segments int
}

// core decides whether this member uploads, and what.
type core struct {
	id       uint64
	keep     time.Duration
	election time.Duration

	marks    []mark // not known to be archived, and always the newest one
	history  string
	adopted  time.Time // when this member learned of the history
	archived uint64    // the end of the newest chain; 0 if none is known

	chosenAt time.Time // since when no other member has had precedence
	// epoch changes when the jobs in flight become obsolete. The shell cancels them and discards their results.
	epoch int
	uploader
}

// uploader is the state that lasts for one epoch.
type uploader struct {
	active     bool
	surveyedAt time.Time       // zero if a survey is due
	base       format.Base     // of the newest chain
	cursor     format.Position // the last entry uploaded; zero if only a base can follow
	rootless   bool            // the segments up to cursor continue the base in flight, and no complete one
	segments   int             // since base
	bytes      int64           // that this member has uploaded since base
	uploadedAt time.Time       // when the last segment was started
	backlog    bool            // that segment was full

	staged    format.Point // of a base that lacks only its manifest; zero if there is none
	baseBegan time.Time

	logBusy, baseBusy, pruneBusy bool // a survey counts as log work
	logBegan                     time.Time
	retryAt, baseAt, pruneAt     time.Time
	delay, baseDelay             time.Duration
	failedAt                     time.Time // the first of the current failures
	failure                      error
}

func (c *core) newest() mark  { return c.marks[len(c.marks)-1] }
func (c *core) pending() bool { return c.archived == 0 || c.newest().changed > c.archived }
func (c *core) busy() bool    { return c.logBusy || c.baseBusy }

// gap reports whether the entry after the archive's end may have reached this member only within a snapshot.
func (c *core) gap() bool {
	terms := c.newest().terms
	return c.archived != 0 && c.pending() && len(terms) > 0 && terms[0].Index > c.archived
}

// continues reports whether a peer has entries that continue the archive.
func continues(p announce.Archive) bool { return p.Lag > 0 && !p.Gap }

// observe adds marks. Beyond marksMax, it cuts the backlog into equal steps of bytes and of time, and merges the groups
// within a step. Steps are powers of two, so repeated merges make no group longer than a step.
func (c *core) observe(marks []mark) {
	if c.marks = append(c.marks, marks...); len(c.marks) <= marksMax {
		return
	}
	first, last := c.marks[0], c.newest()
	shift := func(span int64) int { return bits.Len64(uint64(span) / (marksMax / 4)) }
	byBytes, byTime := shift(last.bytes-first.bytes), shift(int64(last.time.Sub(first.time)))
	step := func(m mark) [2]int64 {
		return [2]int64{(m.bytes - first.bytes) >> byBytes, int64(m.time.Sub(first.time)) >> byTime}
	}
	kept := c.marks[:0]
	for i, m := range c.marks {
		if i == 0 || i == len(c.marks)-1 || step(m) != step(c.marks[i+1]) {
			kept = append(kept, m)
		}
	}
	c.marks = kept
}

// marksAfter returns the marks above index.
func (c *core) marksAfter(index uint64) []mark {
	i, _ := slices.BinarySearchFunc(c.marks, index+1, func(m mark, i uint64) int { return cmp.Compare(m.index, i) })
	return c.marks[i:]
}

func (c *core) setArchived(index uint64) {
	c.archived = index
	c.marks = slices.Delete(c.marks, 0, len(c.marks)-max(len(c.marksAfter(index)), 1))
}

func (c *core) adopt(history string, now time.Time) {
	c.history, c.adopted, c.archived = history, now, 0
	c.endEpoch()
}

func (c *core) endEpoch() { c.epoch, c.uploader = c.epoch+1, uploader{} }

// step returns the work that is due.
func (c *core) step(in cluster) (due jobs) {
	for _, p := range in.peers {
		if p.History > c.history {
			c.adopt(p.History, in.now)
		}
		if !c.active && p.History == c.history && p.Index > c.archived {
			c.setArchived(p.Index)
		}
	}
	if !c.chosen(in) {
		if c.active {
			c.endEpoch()
		}
		return due
	}
	c.active = true
	if in.now.Before(c.retryAt) {
		return due
	}
	// Regular surveys notice objects that were deleted, and a copy of this cluster that uses the same history.
	stale := c.surveyedAt.IsZero() || c.uploadedAt.Sub(c.surveyedAt) > surveyInterval
	switch {
	case c.logBusy:
	case stale && !c.rootless:
		due.survey, c.logBusy, c.logBegan = true, true, in.now
	default:
		due.segment = c.nextSegment(in)
	}
	if due.manifest = c.manifestDue(in.now); due.manifest {
		c.staged = format.Point{}
	}
	if due.survey || c.surveyedAt.IsZero() || in.stopping {
		return due
	}
	if due.parts = c.baseDue(in); due.parts {
		c.baseBusy, c.baseBegan = true, in.now
	}
	due.prune = c.keep > 0 && c.base.Index != 0 && !in.suspect && !c.pruneBusy && !in.now.Before(c.pruneAt)
	c.pruneBusy = c.pruneBusy || due.prune
	return due
}

// chosen reports whether this member uploads. A member that can continue the archive has precedence over one that
// cannot, then the leader, then the lowest ID. Members whose uploads fail keep trying, but have no precedence. Two
// uploaders only waste effort, so this needs no agreement.
func (c *core) chosen(in cluster) bool {
	if in.stopping { // the others may be stopping too
		return in.eligible && c.history != "" && c.pending() && c.failure == nil
	}
	preceded := !in.eligible
	for id, p := range in.peers {
		switch {
		case p.Failing, p.Gap && c.pending() && !c.gap():
		case c.gap() && continues(p), in.leader != c.id && (id == in.leader || id < c.id):
			preceded = true
		}
	}
	if preceded {
		c.chosenAt = time.Time{}
		return false
	}
	if c.chosenAt.IsZero() {
		c.chosenAt = in.now
	}
	// A follower waits for an election to end, and for the peers' first announcements.
	return c.active || in.leader == c.id || in.now.Sub(c.chosenAt) >= 2*c.election
}

func (c *core) nextSegment(in cluster) []mark {
	early := in.now.Sub(c.uploadedAt) < uploadInterval*3/4 // ticks are not exact
	if c.cursor.Index == 0 || c.newest().changed <= c.cursor.Index || early && !c.backlog && !in.stopping {
		return nil
	}
	marks := c.marksAfter(c.cursor.Index)
	n := slices.IndexFunc(marks, func(m mark) bool { return m.bytes-marks[0].bytes > objectBytes })
	if c.backlog = n > 0; c.backlog {
		marks = marks[:n]
	}
	c.logBusy, c.logBegan, c.uploadedAt = true, in.now, in.now
	return slices.Clone(marks)
}

func (c *core) baseDue(in cluster) bool {
	// A history gets its first object only after the peers have learned its name, so a failover does not split it.
	if c.baseBusy || in.now.Before(c.baseAt) || in.members > 1 && in.now.Sub(c.adopted) < c.election+uploadInterval {
		return false
	}
	if c.cursor.Index == 0 {
		// After an outage of the store, a peer that is still backing off gets the time to close the gap.
		for _, p := range in.peers {
			if c.gap() && continues(p) && in.now.Sub(c.surveyedAt) < 2*retryDelayMax {
				return false
			}
		}
		return c.pending()
	}
	ageMax := min(cmp.Or(c.keep/2, chainAgeMax), chainAgeMax)
	return c.segments >= chainSegmentsMax || c.bytes >= max(chainBytesMin, chainSizeFactor*in.databaseBytes) ||
		c.segments > 0 && c.uploadedAt.Sub(c.base.Time) >= ageMax
}

// manifestDue completes a base once the log has reached it. Uploads continue from the newest base, so the entries
// before it would be skipped.
func (c *core) manifestDue(now time.Time) bool {
	reached := c.cursor.Index == 0 || c.cursor.Index >= min(c.staged.Index, c.newest().changed)
	return c.staged.Index != 0 && (reached || now.Sub(c.staged.Time) > stagedMax)
}

func (c *core) surveyed(now time.Time, s survey, err error) {
	c.logBusy = false
	if err != nil {
		c.fail(now, err)
		return
	}
	if s.history != c.history {
		c.adopt(s.history, now)
		return
	}
	if s.base.Upload != c.base.Upload {
		c.bytes = 0
	}
	c.surveyedAt, c.base, c.cursor, c.segments = now, s.base, s.cursor, s.segments
	if c.setArchived(s.end.Index); !c.pending() {
		c.succeed()
	}
}

func (c *core) uploaded(now time.Time, end format.Position, bytes int64, err error) {
	c.logBusy = false
	switch {
	case errors.Is(err, errGap):
		c.cursor = format.Position{}
	case err != nil:
		c.fail(now, err)
	case c.cursor.Index != 0: // or else the base that it continues has failed meanwhile
		c.cursor, c.segments, c.bytes = end, c.segments+1, c.bytes+bytes
		if !c.rootless {
			c.setArchived(end.Index)
			c.succeed()
		}
	}
}

// pinned lets segments follow a base that is still in flight. The WAL might not last until a large base is complete.
func (c *core) pinned(root format.Position) {
	if c.cursor.Index == 0 && !c.logBusy {
		c.cursor, c.rootless = root, true
	}
}

func (c *core) partsUploaded(now time.Time, base format.Point, err error) {
	if err != nil {
		c.based(now, err)
		return
	}
	c.staged = base
}

// based ends the upload of a base. Bases take at most half of the time.
func (c *core) based(now time.Time, err error) {
	if err != nil {
		c.fail(now, err)
		c.baseDelay = min(max(2*c.baseDelay, uploadInterval), baseDelayMax)
	} else {
		c.pruneAt, c.baseDelay = now, uploadInterval
	}
	if c.rootless {
		c.cursor = format.Position{}
	}
	c.baseBusy, c.rootless, c.surveyedAt = false, false, time.Time{}
	c.baseAt = now.Add(max(now.Sub(c.baseBegan), c.baseDelay))
}

func (c *core) pruned(now time.Time) { c.pruneBusy, c.pruneAt = false, now.Add(pruneInterval) }

// fail backs off. A survey comes next, because the failed upload or another member may have extended the archive.
func (c *core) fail(now time.Time, err error) {
	if c.failure == nil {
		c.failedAt = now
	}
	c.delay = min(max(2*c.delay, uploadInterval/2), retryDelayMax)
	c.failure, c.retryAt, c.surveyedAt = err, now.Add(c.delay), time.Time{}
}

func (c *core) succeed() { c.failure, c.delay = nil, 0 }

func (c *core) status(now time.Time) announce.Archive {
	s := announce.Archive{History: c.history, Index: c.archived, Uploading: c.active, Gap: c.gap()}
	if c.failure != nil {
		s.Error, s.Failing = c.failure.Error(), now.Sub(c.failedAt) >= failingAfter
	}
	if c.logBusy && now.Sub(c.logBegan) >= hungAfter {
		s.Error, s.Failing = cmp.Or(s.Error, "the store does not respond"), true
	}
	if i := slices.IndexFunc(c.marks, func(m mark) bool { return m.changed > c.archived }); c.archived == 0 {
		s.Lag = now.Sub(c.marks[0].time)
	} else if i >= 0 {
		s.Lag = now.Sub(c.marks[i].time)
	}
	return s
}
