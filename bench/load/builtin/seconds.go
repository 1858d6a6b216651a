package builtin

import (
	"sync"
	"time"

	"sluice/bench/load/loop"
)

// Second describes the operations that ended in one second of a run.
type Second struct {
	End      float64 // seconds since the run began
	Rate     float64 // responses per second
	P50, P99 float64 // microseconds; 0 if no operation ended
	Failed   int     `json:",omitempty"`
}

// countSeconds ends a window every second, until stop is called. An unfinished second is left out.
func (j *Job) countSeconds() (stop func() []Second) {
	j.window = new(loop.Tally)
	var all []Second
	var from time.Duration
	count := func() {
		to := time.Since(j.began)
		if to/time.Second == from/time.Second {
			return
		}
		j.mu.Lock()
		w := j.window
		j.window = new(loop.Tally)
		j.mu.Unlock()
		s := Second{
			End: to.Seconds(), Rate: float64(w.Succeeded) / (to - from).Seconds(), Failed: w.Failed,
			P50: float64(w.Latency.Quantile(0.5)) / 1000, P99: float64(w.Latency.Quantile(0.99)) / 1000,
		}
		all, from = append(all, s), to
		if j.EachSecond != nil {
			j.EachSecond(s)
		}
	}
	var counting sync.WaitGroup
	tick, done := time.NewTicker(time.Second), make(chan struct{})
	counting.Go(func() {
		defer tick.Stop()
		for j.spec.Duration == 0 || from < j.spec.Duration.Truncate(time.Second) {
			select {
			case <-tick.C:
				count()
			case <-done:
				count() // the tick may be due as well
				return
			}
		}
	})
	return func() []Second {
		close(done)
		counting.Wait()
		return all
	}
}

// fifthsOf returns the mean throughput of each fifth of the seconds, or nil if there are too few.
func fifthsOf(seconds []Second) (fifths []float64) {
	for i := 0; i < 5 && len(seconds) >= 5; i++ {
		part, sum := seconds[i*len(seconds)/5:(i+1)*len(seconds)/5], 0.0
		for _, s := range part {
			sum += s.Rate
		}
		fifths = append(fifths, sum/float64(len(part)))
	}
	return fifths
}
