package courtesy

import (
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/wait"
)

// worked is how long of a second of work, in slices of a tenth of a millisecond, goes on while busy is called.
func worked(p *Pace, busy func()) time.Duration {
	var sum time.Duration
	for end := time.Now().Add(time.Second); time.Now().Before(end); {
		time.Sleep(100 * time.Microsecond) // a slice of work
		sum += 100 * time.Microsecond
		busy()
		p.GiveWay()
	}
	return sum
}

func useCores(t *testing.T, cores int) {
	before := runtime.GOMAXPROCS(cores)
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
}

func TestWorkDoesNotRestWithFourCores(t *testing.T) {
	longtest.OnlyWithoutRace(t) // under the race detector, a bubble has one core
	useCores(t, 4)
	bubble.Test(t, func(t *testing.T) {
		var n atomic.Uint64
		requests := Watch(n.Load)
		for _, p := range []Pace{requests.Pace(), requests.ResponsePace()} {
			if got := worked(&p, func() { n.Add(1) }); got != time.Second {
				t.Errorf("worked for %v of a second while requests came", got)
			}
		}
	})
}

func TestWorkRestsWhileRequestsCome(t *testing.T) {
	useCores(t, 3)
	bubble.Test(t, func(t *testing.T) {
		var n atomic.Uint64
		p := Watch(n.Load).Pace()
		wait.Advance(recent) // its start counts as a request
		if got := worked(&p, func() {}); got != time.Second {
			t.Errorf("worked for %v of a second without requests", got)
		}
		if got := worked(&p, func() { n.Add(1) }); got < 400*time.Millisecond || got > 600*time.Millisecond {
			t.Errorf("worked for %v of a second while requests came, want about half of it", got)
		}
		wait.Advance(recent)
		if got := worked(&p, func() {}); got != time.Second {
			t.Errorf("worked for %v of a second after the requests", got)
		}
	})
}

func TestNobodyToGiveWayTo(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var nobody *Requests
		p := nobody.Pace()
		if got := worked(&p, func() {}); got != time.Second {
			t.Errorf("worked for %v of a second", got)
		}
	})
}

func TestResponseKeepsMostOfItsSpeedWhileRequestsCome(t *testing.T) {
	useCores(t, 3)
	bubble.Test(t, func(t *testing.T) {
		var n atomic.Uint64
		p := Watch(n.Load).ResponsePace()
		if got := worked(&p, func() { n.Add(1) }); got < 900*time.Millisecond || got >= time.Second {
			t.Errorf("worked for %v of a second, want at least nine tenths, and some rest", got)
		}
	})
}
