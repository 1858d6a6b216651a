package incidents

import (
	"time"

	"sluice/server/features/diagnosis/statuspage"
)

const (
	// firstLookAfter gives a symptom's calls the time to end and to get their verdicts. Each further look at the same
	// symptoms waits twice as long, up to a minute.
	firstLookAfter = 2 * time.Second
	// calmAfter is the time without symptoms that ends an episode.
	calmAfter = 2 * time.Second
	// Looks between the ends of minutes have a budget: looksMax at once, and then one in lookEvery.
	looksMax  = 8
	lookEvery = 15 * time.Second
)

// schedule decides when trouble deserves a look. Its times are those since the member's start.
type schedule struct {
	seen       statuspage.Symptoms // in this episode; 0 between episodes
	last, next time.Duration       // of a symptom, and of the next look
	pause      time.Duration
	paid       time.Duration // when the budget is full again
}

// due takes the symptoms of the last second, and reports whether to look now.
func (s *schedule) due(now time.Duration, symptoms statuspage.Symptoms) bool {
	if symptoms&^s.seen != 0 {
		if s.seen == 0 || s.next > now+firstLookAfter {
			s.next = now + firstLookAfter
		}
		s.seen, s.pause = s.seen|symptoms, firstLookAfter
	}
	if symptoms != 0 {
		s.last = now
	}
	const tickError = 100 * time.Millisecond
	ended := now+tickError >= s.last+calmAfter
	if s.seen == 0 || now+tickError < s.next && !ended || s.paid > now+(looksMax-1)*lookEvery {
		return false
	}
	s.paid = max(s.paid, now) + lookEvery
	s.next, s.pause = now+s.pause, min(2*s.pause, time.Minute)
	if ended {
		s.seen = 0
	}
	return true
}
