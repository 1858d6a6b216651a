package propose

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/mailbox"
	"sluice/tracing"
)

// output is the work that the loop gives the forwarder at one time.
type output struct {
	conf, system, client proposal
	retriedRound         uint64 // read round to log as retried; 0: none
	readsTimedOut        bool   // log that read rounds timed out
}

func (o *output) empty() bool {
	return o.retriedRound == 0 && !o.readsTimedOut &&
		len(o.conf.entries)+len(o.system.entries)+len(o.client.entries) == 0
}

// proposal is one batch of entries, possibly empty.
type proposal struct {
	entries []*raftpb.Entry
	term    uint64 // propose only as the leader of this term; 0: through any leader
	stamp   tracing.Stamp
}

// forwarder makes the calls that may block, to replicate and to the logger, so that the loop never does. It takes one
// output at a time. While it is busy, requests stay in their lanes and new reads share a round.
type forwarder struct {
	cfg     *Config
	timeout time.Duration // of a read round, for the log
	in      *mailbox.Mailbox[output]
	wake    func() // wakes the loop
	reads   *sharedBarrier
	ids     *idGenerator

	// Owned by run.
	outputs   []output
	gathering gathering // of reads

	// state is the loop's credit: the loop takes it and the forwarder returns it. An acknowledgement message would
	// wake the loop after every output, usually for nothing.
	state atomic.Int32
}

const (
	forwarderIdle int32 = iota
	forwarderBusy
	forwarderAwaited // busy, and the loop wants a wake-up afterwards
)

// ready reports whether the loop may call send. If not, the forwarder wakes the loop when it may.
func (f *forwarder) ready() bool {
	f.state.CompareAndSwap(forwarderBusy, forwarderAwaited)
	return f.state.Load() == forwarderIdle
}

func (f *forwarder) send(ctx context.Context, o output) {
	f.state.Store(forwarderBusy)
	if err := f.in.Sender(mailbox.Refuse).Send(ctx, o); err != nil {
		panic(fmt.Sprintf("propose: output sent without a credit: %v", err))
	}
}

// run forwards outputs and read rounds until ctx ends or replicate fails. A panic is returned as an error, because the
// supervisor only sees Run's goroutine.
func (f *forwarder) run(ctx context.Context) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("forwarder panicked: %v\n%s", v, debug.Stack())
		}
	}()
	for err == nil {
		select {
		case <-f.in.Receiver().Ready():
			err = f.forward(ctx)
		case <-f.reads.due.Receiver().Ready():
			err = f.requestReadIndex(ctx)
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return err
}

// requestReadIndex starts a read round, after yielding to the readers that are about to join if that has paid off.
func (f *forwarder) requestReadIndex(ctx context.Context) error {
	gather, took := f.gathering.due(), int64(0)
	if gather {
		began := f.cfg.Clock()
		runtime.Gosched()
		took = f.cfg.Clock() - began
	}
	var due [1]struct{}
	_, _ = f.reads.due.Receiver().TryReceive(due[:0]) // only a wake-up; never closed
	round, reads := f.reads.ask(f.cfg.Clock, f.ids.next)
	if gather {
		f.gathering.gave(reads, took)
	}
	if round == 0 {
		return nil
	}
	if err := f.cfg.Replicate.ReadIndex(ctx, round); err != nil {
		return fmt.Errorf("request a read index: %w", err)
	}
	return nil
}

// forward handles the loop's output, if there is one, and returns the credit.
func (f *forwarder) forward(ctx context.Context) error {
	f.outputs, _ = f.in.Receiver().TryReceive(f.outputs[:0]) // never closed
	if len(f.outputs) == 0 {
		return nil
	}
	o := &f.outputs[0]
	f.logSlowReads(o)
	for _, p := range []*proposal{&o.conf, &o.system, &o.client} {
		if err := f.propose(ctx, p); err != nil {
			return err
		}
	}
	clear(f.outputs)
	if f.state.Swap(forwarderIdle) == forwarderAwaited {
		f.wake()
	}
	return nil
}

func (f *forwarder) propose(ctx context.Context, p *proposal) (err error) {
	switch {
	case len(p.entries) == 0:
		return nil
	case p.term == 0:
		err = f.cfg.Replicate.Propose(ctx, p.entries)
	default:
		err = f.cfg.Replicate.ProposeAs(ctx, p.term, p.entries)
	}
	if err != nil {
		return fmt.Errorf("hand %d requests to replicate: %w", len(p.entries), err)
	}
	p.stamp.Count, p.stamp.Out = int32(len(p.entries)), f.cfg.Clock()
	f.cfg.Meter.Record(p.stamp)
	return nil
}

// logSlowReads writes etcd's warnings about slow read rounds.
func (f *forwarder) logSlowReads(o *output) {
	if o.retriedRound != 0 {
		f.cfg.Logger.Warn("waiting for ReadIndex response took too long, retrying",
			zap.Uint64("sent-request-id", o.retriedRound), zap.Duration("retry-timeout", roundRetry))
	}
	if o.readsTimedOut {
		f.cfg.Logger.Warn("timed out waiting for read index response (local node might have slow network)",
			zap.Duration("timeout", f.timeout))
	}
}
