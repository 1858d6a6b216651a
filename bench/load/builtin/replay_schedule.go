package builtin

import (
	"math"
	"time"

	"sluice/bench/load/recording"
)

// replayKind is the kind of a replayed request.
type replayKind int

const (
	replayWrite replayKind = iota
	replayRead
	replayFailedTxn
	replayGrant
	replayRenewal
	replayKinds
)

// replayed is one request.
type replayed struct {
	kind   replayKind
	due    time.Time
	writes []recording.Write // of one revision
}

func (r replayed) valueBytes() (bytes int64) {
	for _, w := range r.writes {
		bytes += int64(w.Size)
	}
	return bytes
}

// replaySchedule merges a recording's writes, again and again, with steady streams of the modelled requests. It is a
// loop.Schedule, and is not safe for concurrent use.
type replaySchedule struct {
	r      *recording.Recording
	rates  [replayKinds]float64
	exists []bool // by key, once all requests so far have ended

	began time.Time
	speed float64
	until time.Time // zero for no limit
	left  int       // requests

	sent        [replayKinds]int
	pass, write int           // of the next write
	skipped     time.Duration // of the first pass
}

// skipToBusiest makes a run that covers only a part of the recording begin at the part with the most writes.
func (s *replaySchedule) skipToBusiest(part time.Duration) {
	writes, most := s.r.Writes, 0
	for from, to := 0, 0; from < len(writes); from++ {
		for to < len(writes) && writes[to].At <= writes[from].At+part {
			to++
		}
		if to-from > most {
			most, s.write, s.skipped = to-from, from, writes[from].At
		}
	}
}

// first returns the kind of the next request, and its time in the recording.
func (s *replaySchedule) first() (kind replayKind, seconds float64) {
	seconds = math.Inf(1)
	if len(s.r.Writes) > 0 {
		seconds = float64(s.pass)*s.r.Seconds + (s.r.Writes[s.write].At - s.skipped).Seconds()
	}
	for k, rate := range s.rates {
		if at := (float64(s.sent[k]) + 0.5) / rate; rate > 0 && at < seconds {
			kind, seconds = replayKind(k), at
		}
	}
	return kind, seconds
}

// Next implements loop.Schedule.
func (s *replaySchedule) Next() (time.Time, bool) {
	const secondsMax = 1 << 30 // fits a Duration
	_, seconds := s.first()
	due := s.began.Add(time.Duration(min(seconds/s.speed, secondsMax) * float64(time.Second)))
	return due, s.left > 0 && (s.until.IsZero() || !due.After(s.until))
}

// Take implements loop.Schedule. It splits a revision that would exceed the default limits of a transaction.
func (s *replaySchedule) Take() (next replayed) {
	next.kind, _ = s.first()
	next.due, _ = s.Next()
	s.sent[next.kind]++
	s.left--
	for bytes := 0; next.kind == replayWrite; {
		w := s.r.Writes[s.write]
		bytes += len(s.r.Keys[w.Key].Name) + int(w.Size)
		if next.writes != nil && (!w.Joined || len(next.writes) == fillOpsMax || bytes > fillBytesMax) {
			break
		}
		w.Deleted = w.Deleted && s.exists[w.Key] // if an earlier pass has deleted it, an empty put keeps the rate of writes
		s.exists[w.Key], next.writes = !w.Deleted, append(next.writes, w)
		s.write++
		if s.write == len(s.r.Writes) {
			s.pass, s.write = s.pass+1, 0
		}
	}
	return next
}
