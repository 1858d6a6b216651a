package scrub

import (
	"errors"
	"sync"

	"sluice/stages/apply"
	"sluice/stages/apply/backend"
)

// faultBytesMax limits the description of a fault in a report.
const faultBytesMax = 512

// expectation is the round whose entry this member waits for.
type expectation struct {
	mu    sync.Mutex // the Node sets round, apply takes it
	round round
}

func (e *expectation) set(r round) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.round = r
}

func (e *expectation) take(token uint64) (r round, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.round.Token != token {
		return round{}, false
	}
	r, e.round = e.round, round{}
	return r, true
}

// Marked implements apply.Config.Marked. It queues a Job if the entry belongs to the announced round. Entries that are
// replayed after a restart, or sent by clients, do not.
func (n *Node) Marked(token uint64, acquire func() *apply.View) {
	if r, ok := n.expected.take(token); ok {
		n.host.Queue(Job{store: n.cfg.Store, round: r, view: acquire(), installs: n.cfg.Store.Installed()})
	}
}

// Job is the check of one slice. It may hold a view, so it must be run or discarded, once.
type Job struct {
	store    Store
	round    round
	view     *apply.View // nil for a self-check
	installs int
}

// Result is the outcome of a Job.
type Result struct {
	report   report
	installs int
}

// Discard releases the job's view.
func (j Job) Discard() {
	if j.view != nil {
		j.view.Release()
	}
}

// Run checks the slice. It calls proceed regularly, and abstains if that returns an error.
func (j Job) Run(proceed func() error) Result {
	if j.view == nil {
		j.view = j.store.View()
	}
	defer j.view.Release()
	r := report{Token: j.round.Token, Index: j.view.Index, Membership: membershipOf(j.view.Members)}
	err := proceed()
	if err == nil {
		r.Digest, err = j.store.CheckSlice(j.view, j.round.Start, j.round.Bytes, proceed)
	}
	if damage, ok := errors.AsType[*backend.DamageError](err); ok {
		text := damage.Err.Error()
		r.Fault = text[:min(len(text), faultBytesMax)]
	} else if err != nil {
		r.Abstained = err.Error()
	}
	return Result{report: r, installs: j.installs}
}
