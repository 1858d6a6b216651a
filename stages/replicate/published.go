package replicate

import (
	"math"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// published is what anybody may read at any time. Run alone writes it.
type published struct {
	committed atomic.Uint64
	stored    atomic.Uint64
	unsynced  atomic.Int64
	standing  atomic.Pointer[Standing]
	changed   atomic.Pointer[chan struct{}] // closed when the leader or the term changes
	status    atomic.Pointer[raft.Status]   // as of the last tick, change of leader or Observe
	tick      atomic.Int64                  // clock of the last tick handled, 0 before the first
	fresh     atomic.Bool                   // no freeze since leadership was last confirmed
	index     atomic.Uint64                 // first index in the log
	last      atomic.Uint64
	kept      atomic.Uint64 // first index in the past

	announced atomic.Uint64 // math.MaxUint64 if only the leader knows it

	extraTimeouts atomic.Int64 // by which the backoff exceeded one election timeout at the last tick
	needsDisk     atomic.Bool  // at the last tick
}

func (p *published) init(c *core) {
	p.standing.Store(&Standing{})
	p.changed.Store(new(make(chan struct{})))
	p.status.Store(c.status())
	p.update(c)
}

// update brings everything but status to the state of c.
func (p *published) update(c *core) {
	p.committed.Store(c.commit)
	p.stored.Store(c.stored)
	if c.leaderMayAnnounce() {
		p.announced.Store(math.MaxUint64)
	} else {
		p.announced.Store(c.announced)
	}
	p.unsynced.Store(c.log.appliedUnsynced())
	p.tick.Store(c.lastTick)
	p.fresh.Store(!c.frozen && c.resigning == 0)
	p.index.Store(c.log.index + 1)
	p.last.Store(c.log.last())
	p.kept.Store(c.log.past.index + 1)
	was := p.standing.Load()
	if *was == c.standing {
		return
	}
	p.standing.Store(new(c.standing))
	if was.Leader != c.standing.Leader || was.Term != c.standing.Term {
		p.status.Store(c.status())
		close(*p.changed.Swap(new(make(chan struct{}))))
	}
}

// status is raft's Status without the followers' windows. Raft would copy each, and one that was ever full has 1 MiB.
func (c *core) status() *raft.Status {
	status := &raft.Status{BasicStatus: c.node.BasicStatus(), Config: c.trackerConfig}
	if status.RaftState == raft.StateLeader {
		status.Progress = map[uint64]tracker.Progress{}
		c.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) { status.Progress[id] = p })
	}
	return status
}

func (p *published) tickAge(now int64) time.Duration {
	at := p.tick.Load()
	if at == 0 {
		return math.MaxInt64
	}
	return time.Duration(now - at)
}

// Committed returns the commit index.
func (s *Stage) Committed() uint64 { return s.published.committed.Load() }

// Announced returns the index up to which followers may have applied writes that the leader has not committed, or 0. Only
// the leader knows it, unless it makes no announcements.
func (s *Stage) Announced() (index uint64, known bool) {
	index = s.published.announced.Load()
	return index, index != math.MaxUint64
}

// UnsyncedBytes returns the size of the entries that are applied but not yet synced to this member's WAL.
func (s *Stage) UnsyncedBytes() int64 { return s.published.unsynced.Load() }

// NeedsDisk reports whether, at the last tick, a stall of this member's disk would have made requests or other members
// wait, or was halfway to that. It is always true without UnsyncedBytesMax.
func (s *Stage) NeedsDisk() bool { return s.published.needsDisk.Load() }

// Log returns the first and last index of the in-memory log.
func (s *Stage) Log() (first, last uint64) { return s.published.index.Load(), s.published.last.Load() }

// FirstKept returns the first entry that must stay readable in the WAL for other members. It never falls.
func (s *Stage) FirstKept() uint64 { return s.published.kept.Load() }

// Standing returns who leads in which term.
func (s *Stage) Standing() Standing { return *s.published.standing.Load() }

// LeaderTerm returns the term that this member leads, or 0 if it is not the leader.
func (s *Stage) LeaderTerm() uint64 {
	if standing := s.Standing(); standing.Leading {
		return standing.Term
	}
	return 0
}

// Changed returns a channel that is closed when leader or term change after this call. Read Standing
// after calling it.
func (s *Stage) Changed() <-chan struct{} { return *s.published.changed.Load() }

// Status returns raft's status as of the last tick, change of leader or Observe, with the progress of the peers
// when this member leads. Their Inflights are nil. The caller must not change it.
func (s *Stage) Status() raft.Status { return *s.published.status.Load() }

// TransferTimeout returns how long one leadership transfer may take: an election timeout, and more if this member's
// last sync was slow. Proposals are held only for the first election timeout.
func (s *Stage) TransferTimeout() time.Duration {
	timeouts := 1 + s.published.extraTimeouts.Load()*3/2 // for the syncs of the votes
	return time.Duration(timeouts*int64(s.cfg.ElectionTicks)) * s.cfg.Tick
}

// Fresh says whether this member's time may be trusted for leases: the last tick is at most three ticks
// old, and since any longer pause the leadership was confirmed by a read round. A process that was frozen
// may have been deposed meanwhile, and the first tick after it woke up must not hide that. A leader that has
// resigned is not fresh either, because it may hear late of its successor.
func (s *Stage) Fresh() bool {
	return s.published.fresh.Load() && s.TickAge() <= freshTicks*s.cfg.Tick
}
