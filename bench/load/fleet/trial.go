package fleet

import (
	"context"
	"errors"
	"fmt"
	goruntime "runtime"
	"strings"
	"sync/atomic"
	"time"

	"sluice/bench/launch"
	"sluice/internal/sleep"
)

const (
	sampleInterval = time.Second
	// quotaInterval is how often the space in a running cluster is checked during a trial.
	quotaInterval  = 10 * time.Second
	restartTimeout = 30 * time.Minute
	// settleTime lets the members commit the end of the fill, which would otherwise count as steady load.
	settleTime = 2 * time.Second
)

// ending says when a trial ends.
type ending int

const (
	afterLastPhase ending = iota
	atFirstFailure
)

// stopped is the reason why a trial has failed and ends early. It is a result, not an error of the benchmark.
type stopped string

func (s stopped) Error() string { return string(s) }

// trial is one run of a model. Only the goroutine that calls run changes it, except through recorder.
type trial struct {
	*Runner
	model  Model
	ending ending

	recorder recorder
	watchers [apiServers][Events]*watcher
	samples  []Sample
	began    time.Duration
	// The revisions at which the first phase under load ended, and the current phase began.
	firstEnd, start int64

	changes int          // of objects in the fill
	changed atomic.Int64 // written by the fill, read for the progress line
}

// run takes the store through the phases. An error means that the trial could not be judged. After an interrupt,
// the result has the phases that had ended.
func (t *trial) run(ctx context.Context, phases []Phase) (*Trial, error) {
	t.began, t.changes = t.now(), t.store.changes(t.model)
	err := t.observe(ctx, Phase{name: NameFill, work: func(t *trial, ctx context.Context) error {
		return t.withoutLimits(func() error { return t.fill(ctx) })
	}}, nil)
	if err == nil {
		err = t.profiled(func() error { return t.underLoad(ctx, phases) })
	}
	if err == nil && t.options.runs(NameMemberReturn) {
		err = t.returnMember(ctx)
	}
	if err == nil && t.started != nil && t.ending == afterLastPhase && t.options.runs(NameMemberRestart) {
		err = t.restartMember(ctx)
	}
	result := &Trial{Nodes: t.model.Nodes, Phases: t.recorder.results(), Samples: t.samples}
	for i, p := range result.Phases {
		result.Phases[i].Missed = missed(p, t.memoryLimit)
	}
	result.Bottleneck = machine{goruntime.GOMAXPROCS(0), t.started != nil}.bottleneck(result.Phases)
	if ctx.Err() != nil {
		result.Phases = result.Phases[:max(0, len(result.Phases)-1)] // the last one was cut short
		return result, ctx.Err()
	}
	if reason, ok := errors.AsType[stopped](err); ok {
		result.Stopped, err = string(reason), nil
	}
	return result, err
}

// fill brings the store to the model's size. It removes the history of earlier trials, so that all start alike.
func (t *trial) fill(ctx context.Context) error {
	used := t.store.revision() > 0
	err := t.store.resize(ctx, t.model, &t.changed, t.recorder.filled)
	if err == nil && used && t.store.mayCompact {
		err = t.store.compact(ctx, t.store.revision())
	}
	if err == nil && t.options.History > 0 {
		err = t.age(ctx)
	}
	if err == nil && t.options.Extended {
		err = sleep.OrError(ctx, settleTime)
	}
	return err
}

// underLoad runs the phases while the model's requests are sent and watched.
func (t *trial) underLoad(ctx context.Context, phases []Phase) (err error) {
	running, abandon := context.WithCancel(ctx)
	defer abandon()
	t.start = t.store.revision()
	for apiServer := range apiServers {
		for r := range Events {
			t.watch(running, apiServer, r, t.start)
			defer func() { t.watchers[apiServer][r].stop() }()
		}
	}
	generating, stop := context.WithCancel(running)
	defer stop()
	done := make(chan struct{})
	begin := func() {
		go func() {
			defer close(done)
			t.generate(generating, running)
		}()
	}
	for _, p := range phases {
		t.start = t.store.revision()
		if err = t.observe(running, p, begin); err != nil {
			abandon()
			break
		}
		if begin != nil {
			begin, t.firstEnd = nil, t.store.revision()
		}
	}
	stop()
	<-done
	t.awaitEvents(running)
	return err
}

// observe runs one phase and samples it. begin, if set, is called once the phase has its record.
func (t *trial) observe(ctx context.Context, p Phase, begin func()) error {
	first := t.read(ctx)
	began := t.now()
	t.recorder.begin(p, t.model, began)
	if begin != nil {
		begin()
	}
	working, cancel := context.WithCancel(ctx)
	defer cancel()
	var length time.Duration
	done := make(chan error, 1)
	go func() {
		err := p.work(t, working)
		length = t.now() - began
		done <- err
	}()
	tick := time.NewTicker(sampleInterval)
	defer tick.Stop()
	var err, halt error
	used, last, lastAt := Usage{}, first, began
	for finished := false; !finished; {
		select {
		case err = <-done:
			finished = true
		case <-tick.C:
		}
		u, at := t.read(ctx), t.now()
		used = Usage{
			max(0, u.CPU-first.CPU), u.GeneratorCPU - first.GeneratorCPU,
			max(used.Anonymous, u.Anonymous), max(used.Largest, u.Largest),
			u.DeviceOperations - first.DeviceOperations, u.DeviceBytes - first.DeviceBytes, u.Stolen - first.Stolen,
		}
		if at-lastAt >= sampleInterval/10 { // a shorter time gives no useful rate
			t.sample(p, at-began, u, last, at-lastAt)
			last, lastAt = u, at
		}
		if err != nil && underLoad(p.name) && working.Err() == nil {
			t.recorder.fail(err)
			err = nil
		}
		if halt == nil {
			halt = t.check(ctx, p, u, err)
		}
		if halt != nil {
			cancel()
		}
	}
	t.recorder.end(t.model, length, used)
	if halt != nil {
		return halt
	}
	return err
}

// check returns the reason to end the trial now, if there is one. failure is that of the phase's work.
func (t *trial) check(ctx context.Context, p Phase, u Usage, failure error) error {
	if t.started != nil {
		if failure != nil {
			time.Sleep(100 * time.Millisecond) // connections break just before the process ends
		}
		if exit := t.started.Failure(); exit != nil {
			t.store.session.Close() // requests would wait for the member until they time out
			return stopped(p.name + ": " + exit.Error())
		}
	} else if time.Since(t.quotaChecked) >= quotaInterval {
		t.quotaChecked = time.Now()
		if err := t.checkQuota(ctx, 1); err != nil {
			return noRoom{err}
		}
	}
	if t.ending != atFirstFailure {
		return nil
	}
	if reason := overLimit(u.Largest, t.memoryLimit); reason != "" {
		return stopped(p.name + ": " + reason)
	}
	if reason := t.recorder.lost(); reason != "" {
		return stopped(reason)
	}
	return nil
}

// sample adds a point to the timeline and shows the progress.
func (t *trial) sample(p Phase, elapsed time.Duration, u, last Usage, interval time.Duration) {
	s := t.recorder.sample()
	s.At, s.Anonymous = (t.now() - t.began).Seconds(), u.Anonymous
	s.Cores = max(0, u.CPU-last.CPU) / interval.Seconds()
	s.GeneratorCores = (u.GeneratorCPU - last.GeneratorCPU) / interval.Seconds()
	t.samples = append(t.samples, s)
	state := fmt.Sprintf("%.0f s", elapsed.Seconds())
	switch {
	case p.name == NameFill:
		state = fmt.Sprintf("%d of %d objects", t.changed.Load(), t.changes)
	case p.length > 0:
		state = fmt.Sprintf("%.0f of %.0f s", elapsed.Seconds(), p.length.Seconds())
	}
	if underLoad(p.name) {
		state += fmt.Sprintf(", write p99 %.0f ms", s.WriteP99)
	}
	if t.model.Nodes > 0 {
		t.options.Progress(fmt.Sprintf("%d nodes, %s: %s", t.model.Nodes, p.name, state))
	} else {
		t.options.Progress(p.name + ": " + state)
	}
}

// restartMember stops a member cleanly, and measures from its start to its first linearizable read. There is no load
// meanwhile, because a single member could not serve it.
func (t *trial) restartMember(ctx context.Context) error {
	if err := t.started.Members[0].Stop(); err != nil {
		reason, _, _ := strings.Cut(err.Error(), "\n") // without the log
		return stopped(NameMemberRestart + ": " + reason)
	}
	if before := t.options.BeforeRestart; before != nil {
		if err := before(t.started.Members[0].Dir); err != nil {
			return err
		}
	}
	d, err := t.started.Restart(<-t.started.Exits)
	if err != nil {
		return err
	}
	return t.observe(ctx, Phase{name: NameMemberRestart, work: func(t *trial, ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, restartTimeout)
		defer cancel()
		return launch.AwaitRevision(ctx, d, t.store.revision())
	}}, nil)
}
