package workload

import (
	"context"
	"errors"
	"fmt"
	goruntime "runtime"
	"sync"
	"time"

	"sluice/bench/load/lean"
	"sluice/bench/load/loop"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

// shortKeys is the space of the short calls, far from all that long work reads.
const (
	shortFirst = 5_000_000
	shortKeys  = 10_000
)

// peaks are the rates of members in a closed loop of puts and gets, by name, each measured once.
type peaks struct {
	s       Settings
	byName  map[string]float64
	traffic traffic
}

func (p *peaks) of(ctx context.Context, m *Member) (float64, error) {
	if p.byName[m.Name] == 0 {
		sample, err := p.traffic.sample(ctx, m, p.s)
		if err != nil {
			return 0, fmt.Errorf("find the peak rate: %w", err)
		}
		p.byName[m.Name] = sample[Rate]
	}
	return p.byName[m.Name], nil
}

// long is one kind of work that takes seconds.
type long struct {
	name string
	// before readies the member, ahead of the quiet phase; nil for nothing to do.
	before func(ctx context.Context, m *Member) error
	// work does it, and calls begin when it really starts. It is done once, or, if loops is set, again and again
	// until ctx ends.
	work  func(ctx context.Context, m *Member, begin func()) error
	loops bool
}

// latencies are those of puts and gets of one phase.
type latencies struct{ puts, gets Work }

// short loads m with puts and gets, half of the rate each, until done is closed, for s.Duration if nil.
func (m *Member) short(
	ctx context.Context, s Settings, rate float64, tolerant bool, done <-chan struct{},
) (latencies, error) {
	puts, gets := shortPuts(4, 4), shortGets(4, 4)
	var all latencies
	var errs [2]error
	var wg sync.WaitGroup
	for i, t := range []*traffic{&puts, &gets} {
		t.rate, t.tolerant, t.done = rate/2, tolerant, done
		conns, err := m.lean(ctx, t.conns, nil)
		if err != nil {
			return all, err
		}
		defer closeAll(conns)
		into := [...]*Work{&all.puts, &all.gets}[i]
		wg.Go(func() { *into, errs[i] = t.driveLean(ctx, s, conns) })
	}
	wg.Wait()
	if all.puts.Ops == 0 || all.gets.Ops == 0 {
		errs[0] = errors.Join(errs[0], errors.New("the work was over before a short call was"))
	}
	return all, errors.Join(errs[:]...)
}

// run measures the short calls with nothing beside them, then with the work, for as long as it takes.
func (l long) run(ctx context.Context, m *Member, s Settings, p *peaks) (Sample, error) {
	// A thread that gives way may do so while it holds what runs goroutines; the others need more of them.
	defer goruntime.GOMAXPROCS(goruntime.GOMAXPROCS(2 * goruntime.NumCPU()))
	peak, err := p.of(ctx, m)
	if err != nil {
		return nil, err
	}
	rate := 0.4 * peak
	if l.before != nil {
		if err := l.before(ctx, m); err != nil {
			return nil, err
		}
	}
	s.Ops = 0
	if err := sleep.OrError(ctx, time.Second); err != nil { // until what was written is flushed
		return nil, err
	}
	quiet, err := m.short(ctx, s, rate, false, nil)
	if err != nil {
		return nil, err
	}
	process.ResetPeak(m.daemon.PID())
	beside, took, err := l.beside(ctx, m, s, rate)
	if err != nil {
		return nil, err
	}
	u, err := readProcess(m.daemon.PID())
	if err != nil {
		return nil, err
	}
	sample := Sample{
		Ops: float64(beside.puts.Ops + beside.gets.Ops), Rate: rate, Wall: float64(took.Milliseconds()), Peak: mebi(u.peak),
		Failures:    float64(beside.puts.Failed + beside.gets.Failed),
		PutQuiet99:  quantile(quiet.puts.Latency, 0.99),
		PutBeside99: quantile(beside.puts.Latency, 0.99),
		PutSlower3:  quantile(beside.puts.Latency, 0.999) / quantile(quiet.puts.Latency, 0.999),
		GetQuiet99:  quantile(quiet.gets.Latency, 0.99),
		GetBeside99: quantile(beside.gets.Latency, 0.99),
		GetSlower3:  quantile(beside.gets.Latency, 0.999) / quantile(quiet.gets.Latency, 0.999),
	}
	sample[PutSlower99] = sample[PutBeside99] / sample[PutQuiet99]
	sample[GetSlower99] = sample[GetBeside99] / sample[GetQuiet99]
	return sample, nil
}

// beside runs the work, with the short calls from when it begins until it is over.
func (l long) beside(
	ctx context.Context, m *Member, s Settings, rate float64,
) (short latencies, took time.Duration, err error) {
	working, stop := context.WithCancel(ctx)
	defer stop()
	began, done := make(chan struct{}), make(chan struct{})
	begin := sync.OnceFunc(func() { close(began) })
	var failure error
	var start time.Time
	go func() {
		defer close(done)
		failure = l.work(working, m, func() { start = time.Now(); begin() })
		took = time.Since(start)
		begin() // in case it failed before
	}()
	<-began
	until := s
	var early <-chan struct{}
	if !l.loops {
		until.Duration, early = time.Hour, done
	}
	short, err = m.short(ctx, until, rate, true, early)
	stop()
	<-done
	return short, took, errors.Join(err, failure)
}

// again makes one call after another over a lean connection until ctx ends, politely.
func again(method string, msg []byte) func(ctx context.Context, m *Member, begin func()) error {
	return func(ctx context.Context, m *Member, begin func()) error {
		politely()
		conns, err := m.lean(ctx, 1, nil)
		if err != nil {
			return ended(ctx, err)
		}
		defer closeAll(conns)
		begin()
		next := func(_ int, _ time.Time, dst []byte) (string, []byte) { return method, append(dst, msg...) }
		_, err = conns[0].Run(ctx, lean.Load{Plan: loop.Plan{InFlight: 1}, Unread: true, Next: next})
		return ended(ctx, err)
	}
}
