package archive

import (
	"cmp"
	"errors"
	"time"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/store"
	"sluice/runtime/workers/announce"
)

const (
	// tick is how often the core runs, and the default time between segments.
	tick = time.Second
	// Objects hold up to objectBytes before compression. They shrink if the store is slow or refuses them.
	objectBytes    = 2 << 20
	objectBytesMin = 16 << 10
	slowUpload     = 10 * time.Second
	// growAfter is the number of quick uploads after which segments may be twice as large again.
	growAfter = 8

	// surveyInterval is also how long a listing may lack an object before that counts as lost.
	surveyInterval = time.Minute
	pruneInterval  = time.Hour
	retryDelayMax  = 8 * time.Second
	// failingAfter is how long an uploader fails before the next member tries as well.
	failingAfter = 10 * time.Second
	hungAfter    = 45 * time.Second
)

// errGap means that the entries after the archive's end are no longer available.
var errGap = errors.New("the log no longer continues the archive")

// cluster is what the core knows of its surroundings at one moment.
type cluster struct {
	now           time.Time
	leader        uint64
	members       int
	voters        int
	voter         bool                        // this member is one
	keeps         map[uint64]announce.Keeps   // what each member announces; nil if it announces none
	peers         map[uint64]announce.Archive // those that are connected, archive and are not fenced
	ready         bool                        // this member has joined
	behind        bool                        // the leader has announced entries that this member has not applied
	outOfTouch    bool                        // with the leader, which a learner keeps through a partition
	fenced        bool
	suspect       bool // a scrub mismatch is unresolved, so old bases may be needed
	stopping      bool
	databaseBytes int64
}

// jobs is the work to start. The fields are independent.
type jobs struct {
	survey   bool
	segment  []mark // to upload after core.cursor
	parts    bool   // of a new base
	manifest bool   // of the staged base
	prune    uint64 // the index of an expired base; see ages.expired
	note     bool   // whether the cluster is idle
}

// survey is what a listing of the store says about the newest chain.
type survey struct {
	history   string
	base      format.Base // the newest complete one; zero if there is none
	keys      string      // its fingerprint, if it has one
	end       format.Point
	cursor    format.Position // to continue from; zero if this member cannot
	segments  int
	newest    uint64        // the last entry of any object
	oldest    time.Time     // of the first base
	encrypted bool          // the archive must not get plain objects
	idle      announce.Idle // the latest record for the end; only the first survey looks for it
}

// claim is what the archive held at one moment, and must therefore show in a later listing.
type claim struct {
	base, end uint64
	at        time.Time
}

// core decides whether this member uploads, and what.
type core struct {
	id                       uint64
	keep, interval, election time.Duration
	keys                     string // the fingerprint of the recipients
	mayBePlain               bool   // the operator has turned encryption off

	backlog
	history   string
	adopted   time.Time // when this member learned of the history
	baseIndex uint64    // of the history's newest base, as far as this member has heard
	wanted    uint64    // a base is due until one has this entry
	ages      ages
	keeps     announce.Keeps
	used      bool // this cluster has stored a base at some time
	encrypted bool

	startedAt time.Time
	steppedAt time.Time
	chosenAt  time.Time // since when no other member has had precedence
	reporter
	pace
	// epoch changes when the jobs in flight become obsolete. The shell cancels them and discards their results.
	epoch int
	uploader
}

// uploader is the state that lasts for one epoch.
type uploader struct {
	active                                      bool
	surveying, logging, basing, pruning, noting job

	claim    claim           // zero until the first survey has ended
	cursor   format.Position // the last entry uploaded; zero if only a base can follow
	endTime  time.Time       // of that entry in the archive
	reach    uint64          // the log is uploaded up to here even if it changes nothing
	full     bool            // the last segment left a backlog
	failed   []mark          // to send again: a whole segment, to replace what its failure has left, or its first group
	broken   error           // why the log cannot continue until the next base
	expired  uint64          // what the last pruning was for
	oldest   time.Time
	recorded announce.Idle // what the archive said when the epoch began
	chain
}

func (c *core) oriented() bool { return !c.claim.at.IsZero() }
func (c *core) busy() bool {
	return c.logging.busy || c.basing.busy || c.surveying.busy && !c.oriented()
}

// refuses reports whether this member would put plain objects into an encrypted archive.
func (c *core) refuses() bool { return c.encrypted && c.keys == format.Plain && !c.mayBePlain }

// continues reports whether a peer has entries that continue the archive.
func continues(p announce.Archive) bool { return p.Lag > 0 && !p.Gap }

func (c *core) adopt(history string, now time.Time) {
	c.history, c.adopted, c.archived, c.baseIndex, c.ages = history, now, 0, 0, ages{}
	c.endEpoch()
}

func (c *core) endEpoch() { c.epoch, c.uploader = c.epoch+1, uploader{} }

// step returns the work that is due.
func (c *core) step(in cluster) (due jobs) {
	elapsed := in.now.Sub(cmp.Or(c.steppedAt, in.now))
	c.startedAt, c.steppedAt = cmp.Or(c.startedAt, in.now), in.now
	c.follow(in, elapsed > 3*tick, c.election)
	c.learnKeeps(in)
	c.ages.advance(elapsed, c.retention(), c.baseIndex)
	c.listen(in)
	if !c.chosen(in) {
		if c.active {
			c.endEpoch()
		}
		return due
	}
	c.active = true
	// Regular surveys notice objects that were lost, and a copy of this cluster that uses the same history.
	due.survey = !c.rootless && (!in.stopping || !c.oriented()) && c.surveying.start(in.now)
	if !c.oriented() {
		return due
	}
	due.segment = c.nextSegment(in)
	due.manifest = c.manifestDue(in.now)
	if due.manifest {
		c.stagedAt = time.Time{}
	}
	if in.stopping {
		return due
	}
	due.parts = c.baseDue(in) && c.basing.start(in.now)
	due.note = c.notingDue(in.now)
	expired := c.ages.expired(c.retention())
	if expired != c.expired && !c.pruning.busy {
		c.expired, c.pruning.next = expired, in.now
	}
	if expired != 0 && c.mayPrune(in) && c.pruning.start(in.now) {
		due.prune = expired
	}
	return due
}

// listen takes in what the peers announce.
func (c *core) listen(in cluster) {
	c.keysDiffer = false
	for _, p := range in.peers {
		if p.History > c.history {
			c.adopt(p.History, in.now)
		}
		if p.Keys != "" && p.Keys != c.keys {
			c.keysDiffer, c.encrypted = true, !c.mayBePlain
		}
		if p.History != c.history {
			continue
		}
		c.want(p.Wanted)
		c.ages.inherit(p.Ages)
		c.used = c.used || p.Index > 0
		if !c.active {
			c.baseIndex = max(c.baseIndex, p.Base)
			c.setArchived(max(c.archived, p.Index))
		}
	}
}

// chosen reports whether this member uploads. A member that can continue the archive has precedence over one that
// cannot, then the leader, then the lowest ID. Members whose uploads fail keep trying, but have no precedence. Two
// uploaders only waste effort, so this needs no agreement.
func (c *core) chosen(in cluster) bool {
	eligible := in.ready && !in.fenced && !c.refuses()
	if in.stopping { // the others may be stopping too
		failed := c.logging.failure != nil || c.surveying.failure != nil && !c.oriented()
		return eligible && c.history != "" && c.pending() && !failed
	}
	preceded := !eligible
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

// surveyed takes in a listing. One that only lacks the newest objects is ignored, because it was made beside the
// uploads, and some stores list an object late. It reports whether objects were lost.
func (c *core) surveyed(now time.Time, s survey, err error) (lost bool) {
	if err != nil {
		c.surveying.fail(now, err, retryDelayMax)
		return false
	}
	c.surveying.succeed(now.Add(surveyInterval))
	if s.history != c.history {
		c.adopt(s.history, now)
		return false
	}
	c.encrypted = c.encrypted || s.encrypted && !c.mayBePlain
	c.oldest, c.reach = s.oldest, max(c.reach, s.newest)
	if c.rootless {
		return false
	}
	first, overdue := !c.oriented(), c.surveying.began.Sub(c.claim.at) >= surveyInterval
	lost = overdue && (s.base.Index < c.claim.base || s.end.Index < c.claim.end)
	if first || lost || s.base.Index >= c.base.Index && s.end.Index >= c.archived {
		c.continueFrom(now, s)
	}
	if first {
		c.waitingSince, c.recorded = now, s.idle
	}
	if overdue {
		c.claim = claim{base: c.base.Index, end: c.archived, at: now}
	}
	return lost
}

func (c *core) continueFrom(now time.Time, s survey) {
	if s.base.Upload != c.base.Upload {
		c.setBase(s.base, s.keys, now.Add(-c.clock.stamp(now, now).time.Sub(s.base.Time).Abs()))
	}
	if s.end.Index != c.cursor.Index {
		c.cursor, c.endTime, c.failed = s.cursor, s.end.Time, nil
	}
	c.segments = s.segments
	c.setArchived(s.end.Index)
	if !c.pending() && !c.logging.busy {
		c.logging.succeed(now)
	}
}

func (c *core) nextSegment(in cluster) (marks []mark) {
	last := c.newest()
	early := in.now.Sub(c.logging.began) < c.interval-tick/4 // ticks are not exact
	reaching := c.cursor.Index < min(c.reach, last.index)
	if c.cursor.Index == 0 || !reaching && last.changed <= c.cursor.Index ||
		early && !c.full && !reaching && !in.stopping && c.logging.failure == nil || !c.logging.start(in.now) {
		return nil
	}
	marks = c.failed
	if marks == nil {
		marks = c.groups(c.cursor.Index, c.endTime, c.segmentBytes())
		c.narrow(marks, in)
	}
	c.full = marks[len(marks)-1].changed < last.changed
	return marks
}

// uploaded takes in the result of a segment that nextSegment has asked for.
func (c *core) uploaded(now time.Time, marks []mark, segment format.Segment, bytes int64, err error) {
	c.segmentEnded(now.Sub(c.logging.began), bytes, err)
	switch c.failed = nil; {
	case segment.From != c.cursor: // a survey or the end of a base has moved it
		c.logging.succeed(now)
	case errors.Is(err, errGap):
		c.logging.succeed(now)
		c.cursor, c.rootless, c.broken = format.Position{}, false, err
	case err != nil:
		c.logging.fail(now, err, retryDelayMax)
		if errors.Is(err, store.ErrTooLarge) {
			c.failed = marks[:1] // the size limit does not cover the first group, which may be too large by itself
		} else if bytes <= c.segmentBytes() {
			c.failed = marks
		}
	default:
		c.logging.succeed(now)
		c.cursor, c.endTime, c.segments, c.bytes = segment.Position, segment.Time, c.segments+1, c.bytes+bytes
		if !c.rootless {
			c.setArchived(segment.Index)
		}
	}
}

// pruned ends a pass. more says that its limit has left expired bases.
func (c *core) pruned(now time.Time, more bool, err error) {
	switch {
	case err != nil:
		c.pruning.fail(now, err, surveyInterval)
	case more:
		c.pruning.succeed(now.Add(surveyInterval))
	default:
		c.pruning.succeed(now.Add(pruneInterval))
	}
}
