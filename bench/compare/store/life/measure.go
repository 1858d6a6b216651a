package life

import (
	"cmp"
	"context"
	"time"

	"sluice/bench/launch"
	"sluice/internal/sleep"
)

// leadTime is how long the load runs before a member is stopped or killed.
const leadTime = 2 * time.Second

// measurement is the timed part of a step.
type measurement struct {
	name string
	// interrupt, if set, runs under load before the time starts.
	interrupt func() error
	work      func(context.Context, *meter) error
}

// measure runs a measurement under load, and prints its row.
func (t *trial) measure(ctx context.Context, m measurement) error {
	calls, abandon := context.WithCancel(ctx)
	defer abandon()
	l, err := startLoad(calls, t.data, t.member)
	if err != nil {
		return err
	}
	if m.interrupt != nil {
		if err = sleep.OrError(ctx, leadTime); err == nil {
			err = m.interrupt()
		}
	}
	if err != nil {
		abandon()
		l.stop()
		return err
	}
	r, kills, used := Row{Step: m.name, FileBytesBefore: t.member.DatabaseBytes()}, t.kills(), newMeter()
	began := time.Now()
	l.count()
	r.Err = t.limited(ctx, func(ctx context.Context) error { return m.work(ctx, used) })
	r.Time, r.Usage = time.Since(began), used.stop()
	if t.member.HasExited() {
		abandon() // the calls in flight could only time out
	}
	l.stop()
	if r.Err == nil && m.name != "stop" && t.member.HasExited() { // the calls that waited can exhaust its memory
		r.Err = launch.ExitError(t.member)
	}
	r.FileBytes, r.MemoryKills, r.FailedCalls = t.member.DatabaseBytes(), t.kills()-kills, l.writes.Failed+l.reads.Failed
	r.WriteP99, r.WriteMax = time.Duration(l.writes.Latency.Quantile(0.99)), time.Duration(l.writes.Latency.Quantile(1))
	if r.FileBytesBefore == 0 { // a restore
		r.FileBytesBefore = r.FileBytes
	}
	t.printRow(r.cells(t.server.Name)...)
	t.report(r)
	firstErr := cmp.Or(l.writes.FirstErr, l.reads.FirstErr)
	if firstErr != nil && m.name != "crash" && m.name != "stop" && m.name != "restart" && m.name != "restore" {
		t.notef("first failed call: %v", firstErr)
	}
	return r.Err
}

// measureMember measures work that the running member does.
func (t *trial) measureMember(ctx context.Context, name string, work func(context.Context) error) error {
	return t.measure(ctx, measurement{name: name, work: func(ctx context.Context, m *meter) error {
		m.watch(t.member.PID())
		return t.whileAlive(ctx, work)
	}})
}

func (t *trial) kills() int {
	return t.first.MemoryKills() + t.joined.MemoryKills() + t.restored.MemoryKills()
}
