package calls

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// groupsMax bounds the labels of verdicts. Further ones lose their member.
	groupsMax = 256
	// A group keeps up to peaksMax peaks, which are at least a second apart. Beyond that, neighbours are merged.
	peaksMax = 8
	// burstGap is the time in seconds without such a call after which a new burst begins.
	burstGap = 0.5
)

// Recorder counts a member's calls. It is safe for concurrent use, and an ordinary call takes no lock. All times are
// nanoseconds of one monotonic clock.
type Recorder struct {
	Reads, Writes, Untimed Counter
	Unserved, Conflicts    atomic.Int64 // see Record
	Traces                 TraceLog

	mu     sync.Mutex       // guards groups
	groups map[Label]*Group // with the ages that they would have at the time 0
}

// Counter is a number of calls and their total duration.
type Counter struct{ count, nanos atomic.Int64 }

// Add counts a call.
func (c *Counter) Add(took int64) {
	c.count.Add(1)
	c.nanos.Add(took)
}

// Read returns the totals.
func (c *Counter) Read() (count, seconds float64) {
	return float64(c.count.Load()), time.Duration(c.nanos.Load()).Seconds()
}

// Add counts a call under a label.
func (r *Recorder) Add(l Label, arrived, ended int64) { r.AddSample(l, arrived, ended, 0, 0) }

// AddSample is Add for a call that also represents a number of others, which took otherSeconds in total.
func (r *Recorder) AddSample(l Label, arrived, ended int64, others, otherSeconds float64) {
	call := Peak{Age: -time.Duration(ended).Seconds(), Seconds: time.Duration(ended - arrived).Seconds()}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.groups == nil {
		r.groups = map[Label]*Group{}
	}
	if r.groups[l] == nil && l.Outcome == Judged && len(r.groups) >= groupsMax {
		l.Where = ""
	}
	g := r.groups[l]
	if g == nil {
		g = &Group{Label: l, Bursts: 1, Age: call.Age}
		r.groups[l] = g
	}
	if g.Age-(call.Age+call.Seconds) > burstGap {
		g.Bursts++
	}
	g.Count, g.Seconds, g.Age = g.Count+1+others, g.Seconds+call.Seconds+otherSeconds, min(g.Age, call.Age)
	g.Peaks = addPeak(g.Peaks, call)
}

func addPeak(peaks []Peak, call Peak) []Peak {
	peaks = slices.DeleteFunc(peaks, func(p Peak) bool { return p.Seconds <= call.Seconds })
	if n := len(peaks); n > 0 && peaks[n-1].Age-call.Age < 1 {
		return peaks
	}
	peaks = append(peaks, call)
	if len(peaks) <= peaksMax {
		return peaks
	}
	closest := 1 // to its predecessor, which then stands for both
	for i := 2; i < len(peaks); i++ {
		if peaks[i].Seconds/peaks[i-1].Seconds > peaks[closest].Seconds/peaks[closest-1].Seconds {
			closest = i
		}
	}
	peaks[closest-1].Age = peaks[closest].Age
	return slices.Delete(peaks, closest, closest+1)
}

// Read returns the record from the time 0 until now.
func (r *Recorder) Read(now int64, slowAbove time.Duration) Record {
	record := Record{Seconds: time.Duration(now).Seconds(), SlowAbove: slowAbove.Seconds()}
	r.mu.Lock()
	defer r.mu.Unlock()
	record.Count = float64(r.Reads.count.Load() + r.Writes.count.Load() + r.Untimed.count.Load())
	record.Writes = float64(r.Writes.count.Load())
	record.Unserved, record.Conflicts = float64(r.Unserved.Load()), float64(r.Conflicts.Load())
	for _, kept := range r.groups {
		g := *kept
		g.Age, g.Peaks = max(g.Age+record.Seconds, 0), slices.Clone(g.Peaks)
		for i := range g.Peaks {
			g.Peaks[i].Age += record.Seconds
		}
		if g.Outcome.hasReason() {
			record.Reasons = append(record.Reasons, g)
		} else {
			record.Groups = append(record.Groups, g)
		}
	}
	return record
}
