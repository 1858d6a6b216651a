package backend

import (
	"errors"
	"fmt"
	"runtime/debug"
)

// probeCheckBytes is the amount that a probe scans between two calls of its proceed function.
const probeCheckBytes = 256 << 10

// errRemapping ends a probe of a snapshot that has no read transaction.
var errRemapping = errors.New("the database file is being remapped")

// Probe calls read with a Reader of s on which damage does not stop the backend. Any error, panic or memory fault in
// read is returned as a *DamageError. Long scans call proceed regularly; its error ends the probe and is returned
// unchanged. Any goroutine that holds s may call Probe.
func (s *Snapshot) Probe(proceed func() error, read func(Reader) error) (err error) {
	shared := s.base.txn.Load()
	switch {
	case shared == nil:
		return errRemapping
	case shared.err != nil:
		return fmt.Errorf("the database has failed: %v", shared.err)
	}
	private, t := newMonitor(s.monitor.path), *shared
	private.track(t.file, t.data)
	for i := range t.buckets {
		t.buckets[i].monitor = private
	}
	p := &probe{Snapshot: &Snapshot{base: newBase(), monitor: private, layers: s.layers}, proceed: proceed}
	p.base.fill(&t)

	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		switch panicked := recover(); {
		case panicked == nil:
		case p.interrupted != nil:
			err = p.interrupted
		case private.explains(panicked):
			err = private.damage()
		default:
			err = private.report(fmt.Errorf("reading it caused a panic: %v", panicked))
		}
	}()
	return private.report(read(p))
}

// probe is the Reader that Probe provides. It belongs to one goroutine.
type probe struct {
	*Snapshot
	proceed     func() error
	interrupted error
	unchecked   int // bytes scanned since the last call of proceed
}

// Scan implements Reader.
func (p *probe) Scan(b Bucket, from, to []byte, fn func(key, value []byte) bool) {
	p.Snapshot.Scan(b, from, to, func(key, value []byte) bool {
		p.unchecked += len(key) + len(value)
		if p.unchecked >= probeCheckBytes {
			p.checkpoint()
		}
		return fn(key, value)
	})
}

func (p *probe) checkpoint() {
	p.unchecked = 0
	p.interrupted = p.proceed()
	if p.interrupted != nil {
		panic(p.interrupted) // a scan that merely ended would look like missing records
	}
}
