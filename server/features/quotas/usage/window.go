package usage

import (
	"slices"
	"time"
)

const (
	sampleInterval = time.Second
	sampleGapMax   = 5 * time.Second
	samplesMax     = 60
	// recentRevisionsMax shortens the window under a heavy load, because a report reads every write in it.
	recentRevisionsMax = 20_000
)

// sample is the store's revision at one time.
type sample struct {
	at       time.Time
	revision int64
}

// window has the samples of the last minute, oldest first. Its values are immutable.
type window []sample

// add returns the window with s.
func (w window) add(s sample) window {
	return append(slices.Clip(w[max(0, len(w)+1-samplesMax):]), s)
}

// start returns the sample from which writes count as recent. The index has lost those before the compaction
// revision, so it returns now if all samples are older.
func (w window) start(now sample, compacted int64) sample {
	start := now
	for _, s := range slices.Backward(w) {
		if s.revision < compacted || start != now && now.revision-s.revision > recentRevisionsMax {
			break
		}
		start = s
	}
	return start
}
