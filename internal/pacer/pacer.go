// Package pacer gives background jobs what the log leaves of a volume.
//
// A job takes a permit for a portion, and writes it through to the disk before it takes the next, so dirty pages never
// pile up. The size of a portion and the rest after it follow the log's syncs, compared with those while no job runs.
// Latency shows both limits of a volume, bytes and operations, so neither needs a setting.
//
// Pacing never holds up what must go on:
//
//   - While the log is idle, jobs run at full speed. That includes a member that waits for a snapshot or a repair.
//   - So does an urgent job, such as a compaction once the next is due, and one that frees or holds space once the quota
//     or a volume's reserve is near.
//   - A job whose caller has a deadline is urgent after a tenth of the timeout.
//   - A job moves at least twice as many bytes as the log, if the volume can.
//   - Jobs never wait for each other, so one that hangs stops no other.
//
// Full speed removes the rests. A job still writes in portions, because they also bound its memory and space.
//
// A job is charged for the work that it causes, not for the size of its request. For example, a compaction counts the
// pages that bbolt rewrites, not the bytes that it deletes.
package pacer

import (
	"math"
	"sync"
	"time"
)

// Gate is the name of the gate at which jobs wait for a permit.
const Gate = "background-io"

// Kind is a kind of job. It is also the verdict on a request that waited behind one.
type Kind string

// The kinds of jobs.
const (
	Compaction      Kind = "compaction"
	Defragmentation Kind = "defragmentation"
	Backup          Kind = "backup"
	Snapshot        Kind = "snapshot"
	Archive         Kind = "archive"
	Scrub           Kind = "scrub"
	Purge           Kind = "purge"
)

// Known reports whether k is one of the kinds above.
func (k Kind) Known() bool {
	switch k {
	case Compaction, Defragmentation, Backup, Snapshot, Archive, Scrub, Purge:
		return true
	}
	return false
}

const (
	// recheckInterval is how soon a waiting job notices that it has become urgent.
	recheckInterval = 50 * time.Millisecond
	// spansMax bounds the portions that are remembered for Behind.
	spansMax = 1024
)

// Config connects a Pacer to its member. Only Now is required.
type Config struct {
	Now            func() int64    // monotonic nanoseconds
	RoomBytes      func() int64    // above the volumes' reserves; see Need
	QuotaRoomBytes func() int64    // likewise, below the database quota
	Waiting        func(delta int) // counts the jobs that wait for a permit
}

// Pacer paces the jobs of one member. It is safe for concurrent use. The jobs of a nil Pacer run at full speed.
type Pacer struct {
	cfg Config

	mu    sync.Mutex // guards the fields below and the jobs' shares; never held during a call of cfg's functions
	core  Core
	open  map[*Job]time.Duration // when each portion in progress began
	spans [spansMax]span         // finished portions, as a ring
	next  int

	callers []caller
}

// span is a time in which a job used the volume.
type span struct {
	kind     Kind
	from, to time.Duration
}

// New returns a Pacer.
func New(cfg Config) *Pacer {
	unlimited := func() int64 { return math.MaxInt64 }
	if cfg.RoomBytes == nil {
		cfg.RoomBytes = unlimited
	}
	if cfg.QuotaRoomBytes == nil {
		cfg.QuotaRoomBytes = unlimited
	}
	if cfg.Waiting == nil {
		cfg.Waiting = func(int) {}
	}
	return &Pacer{cfg: cfg, open: map[*Job]time.Duration{}}
}

func (p *Pacer) now() time.Duration { return time.Duration(p.cfg.Now()) }

// Syncing records that a write and sync of the log begins.
func (p *Pacer) Syncing() {
	if p == nil {
		return
	}
	now := p.now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.core.Syncing(now)
}

// Synced records a write and sync of the log that has just ended.
func (p *Pacer) Synced(took time.Duration, bytes int64) {
	if p == nil {
		return
	}
	now := p.now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.core.Synced(now, took, bytes)
}

// Behind returns the kind of job that a write of the log waited behind between two readings of the clock, or "". That
// job used the volume for at least half of the time, and the volume's usual latency does not explain the wait.
func (p *Pacer) Behind(from, to int64) (most Kind) {
	if p == nil {
		return ""
	}
	begin, end := time.Duration(from), time.Duration(to)
	p.mu.Lock()
	defer p.mu.Unlock()
	if end-begin <= 2*p.core.Usual() {
		return ""
	}
	used := map[Kind]time.Duration{}
	add := func(s span) {
		if overlap := min(s.to, end) - max(s.from, begin); overlap > 0 {
			used[s.kind] += overlap
			if used[s.kind] > used[most] {
				most = s.kind
			}
		}
	}
	for _, s := range &p.spans {
		add(s)
	}
	for j, since := range p.open {
		add(span{j.kind, since, end})
	}
	if 2*used[most] < end-begin {
		return ""
	}
	return most
}

// Job is one run of a background job, on one goroutine. A nil Job runs at full speed.
type Job struct {
	pacer  *Pacer
	kind   Kind
	urgent func() bool
	share  *Share
}

// Begin starts a job, which the caller must End. urgent, which may be nil, reports whether it must not wait.
func (p *Pacer) Begin(kind Kind, urgent func() bool) *Job {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return &Job{pacer: p, kind: kind, urgent: urgent, share: p.core.Begin()}
}

// End ends the job.
func (j *Job) End() {
	if j == nil {
		return
	}
	p, now := j.pacer, j.pacer.now()
	p.mu.Lock()
	defer p.mu.Unlock()
	j.closeSpan(now)
	p.core.End(j.share)
}

// Permit waits for the job's turn, for at most RestMax or until stop is closed. It returns the size of the next
// portion, which is fullSpeedBytes if the job is not paced.
func (j *Job) Permit(stop <-chan struct{}, fullSpeedBytes int64) (bytes int64, paced bool) {
	if j == nil {
		return fullSpeedBytes, false
	}
	permit := j.ask()
	if permit.Wait > 0 {
		j.pacer.cfg.Waiting(1)
		defer j.pacer.cfg.Waiting(-1)
	}
	for ; permit.Wait > 0; permit = j.ask() {
		select {
		case <-time.After(min(permit.Wait, recheckInterval)):
		case <-stop:
			return permit.Bytes, true
		}
	}
	if !permit.Paced {
		return fullSpeedBytes, false
	}
	return permit.Bytes, true
}

// roomBytes returns the room that shrinks while the job is not done.
func (j *Job) roomBytes() int64 {
	switch cfg := &j.pacer.cfg; j.kind {
	case Scrub: // it frees nothing, and its slices have a deadline of their own
		return math.MaxInt64
	case Purge:
		return cfg.RoomBytes()
	default:
		return min(cfg.RoomBytes(), cfg.QuotaRoomBytes())
	}
}

func (j *Job) ask() Permit {
	p := j.pacer
	need := Need{Urgent: j.urgent != nil && j.urgent(), RoomBytes: j.roomBytes()}
	now := p.now()
	p.mu.Lock()
	defer p.mu.Unlock()
	j.closeSpan(now)
	need.Urgent = need.Urgent || p.deadlineNear(now, j.kind)
	permit := p.core.Permit(now, j.share, need)
	if permit.Urgent { // the job does not rest now, so all of its time counts
		p.open[j] = now
	}
	return permit
}

// Start marks the moment from which a portion uses the volume.
func (j *Job) Start() {
	if j == nil {
		return
	}
	p, now := j.pacer, j.pacer.now()
	p.mu.Lock()
	defer p.mu.Unlock()
	j.closeSpan(now)
	p.open[j] = now
}

// Done records that the portion since Start is on the disk. Without a Start, it does nothing.
func (j *Job) Done(bytes int64) {
	if j == nil {
		return
	}
	p, now := j.pacer, j.pacer.now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if since, started := p.open[j]; started {
		p.core.Done(now, j.share, now-since, bytes)
		j.closeSpan(now)
	}
}

// Write runs writeThrough, which returns once a portion is on the disk, between Start and Done.
func (j *Job) Write(bytes int64, writeThrough func() error) error {
	j.Start()
	defer j.Done(bytes)
	return writeThrough()
}

// closeSpan ends the job's use of the volume. The caller holds the mutex.
func (j *Job) closeSpan(now time.Duration) {
	p := j.pacer
	if since, open := p.open[j]; open {
		delete(p.open, j)
		p.spans[p.next] = span{j.kind, since, now}
		p.next = (p.next + 1) % spansMax
	}
}
