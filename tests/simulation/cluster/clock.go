package cluster

import (
	"runtime"
	"sync/atomic"

	"sluice/tracing"
)

// Stages returns the stages that can be held up. Each reads its machine's clock before it takes a batch.
func Stages() []string { return []string{"replicate", "apply", "expire"} }

// clock tells the time, but lets the goroutine of a stalled stage wait for it.
type clock struct {
	gates    map[string]*gate // by the name of the stage's Run method
	stalls   atomic.Int64
	detached chan struct{}
}

func runMethod(stage string) string { return "sluice/stages/" + stage + ".(*Stage).Run" }

func newClock() *clock {
	c := &clock{gates: map[string]*gate{}, detached: make(chan struct{})}
	for _, stage := range Stages() {
		c.gates[runMethod(stage)] = &gate{}
	}
	return c
}

func (c *clock) stall(stage string) (resume func()) {
	open := c.gates[runMethod(stage)].shut()
	c.stalls.Add(1)
	return func() {
		c.stalls.Add(-1)
		open()
	}
}

// detach ends all stalls for good.
func (c *clock) detach() { close(c.detached) }

func (c *clock) now() int64 {
	if c.stalls.Load() > 0 {
		c.awaitCaller()
	}
	return tracing.Clock()
}

func (c *clock) awaitCaller() {
	var stack [32]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(2, stack[:])])
	for frame, more := frames.Next(); more; frame, more = frames.Next() {
		if g := c.gates[frame.Function]; g != nil {
			g.pass(c.detached)
		}
	}
}
