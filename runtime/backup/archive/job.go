package archive

import "time"

// job is the schedule of one kind of work, of which at most one runs at a time.
type job struct {
	busy     bool
	began    time.Time
	next     time.Time
	delay    time.Duration
	failedAt time.Time // the first of the current failures
	failure  error
}

// start reports whether the job may begin now, and if so makes it busy.
func (j *job) start(now time.Time) bool {
	if j.busy || now.Before(j.next) {
		return false
	}
	j.busy, j.began = true, now
	return true
}

func (j *job) succeed(next time.Time) { *j = job{began: j.began, next: next} }

// fail backs off.
func (j *job) fail(now time.Time, err error, delayMax time.Duration) {
	if j.failure == nil {
		j.failedAt = now
	}
	j.delay = min(max(2*j.delay, tick/2), delayMax)
	j.busy, j.failure, j.next = false, err, now.Add(j.delay)
}

// trouble returns what is wrong with the job, and whether that has lasted so long that another member should try. A job
// that has run for timeout counts as hung, because a dead mount returns no error.
func (j *job) trouble(now time.Time, timeout time.Duration) (text string, lasting bool) {
	hung := j.busy && now.Sub(j.began) >= timeout
	switch {
	case j.failure != nil:
		return j.failure.Error(), hung || now.Sub(j.failedAt) >= failingAfter
	case hung:
		return "the store does not respond", true
	}
	return "", false
}
