package backend

import (
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"

	"sluice/stages/apply/backend/internal/boltfile"
)

// ErrDamaged matches every *DamageError in errors.Is.
var ErrDamaged = errors.New("database is damaged")

// ErrFreelist matches a *DamageError if damage was found only in the stored list of free pages, which can be rebuilt.
var ErrFreelist = boltfile.ErrFreelist

// DamageError reports that a database file holds bytes that no member wrote, or can no longer be read.
type DamageError struct {
	Path string
	Err  error // what is wrong with the file
}

// Error is one line that names the file, the damage and the operator's next step.
func (e *DamageError) Error() string {
	if errors.Is(e.Err, ErrFreelist) {
		return fmt.Sprintf("%v; rebuild that list, which loses no data (sluice doctor prints the commands)",
			e.WithoutRemedy())
	}
	return fmt.Sprintf("%v; remove this member from the cluster and add it again with an empty data directory, "+
		"or restore a backup (sluice doctor prints the commands)", e.WithoutRemedy())
}

// WithoutRemedy returns an error that names only the file and the damage, for a caller that repairs it.
func (e *DamageError) WithoutRemedy() error {
	return fmt.Errorf("database %s is damaged: %s", e.Path, strings.ReplaceAll(e.Err.Error(), "\n", ", "))
}

// Unwrap returns ErrDamaged and the cause.
func (e *DamageError) Unwrap() []error { return []error{ErrDamaged, e.Err} }

// Damage returns the first damage found in the database, or nil. Run ends once there is any. Any goroutine may call it.
func (b *Backend) Damage() error { return b.monitor.damage() }

// Guard calls fn, which may read Snapshots. If such a read hits damage, Guard returns a *DamageError in place of the
// panic or memory fault. Other panics propagate.
func (b *Backend) Guard(fn func() error) error { return b.monitor.guard(fn) }

// Report records that data read from r is invalid, which stops the backend, and returns a *DamageError. If r is not
// backed by a file, it returns cause.
func Report(r Reader, cause error) error {
	if s, ok := r.(*Snapshot); ok {
		return s.monitor.report(cause)
	}
	return cause
}

// Catch is Guard for a function that reads r. It also sets *err if the database is already known to be damaged.
//
//	defer backend.Catch(r, &err, debug.SetPanicOnFault(true))
func Catch(r Reader, err *error, panicOnFault bool) {
	debug.SetPanicOnFault(panicOnFault)
	s, ok := r.(*Snapshot)
	if !ok {
		return
	}
	if p := recover(); p != nil && !s.monitor.explains(p) {
		panic(p)
	}
	if damage := s.monitor.damage(); damage != nil {
		*err = damage
	}
}

// monitor collects damage to one database from all goroutines. A file that replaces the database takes it over.
type monitor struct {
	path  string
	first atomic.Pointer[DamageError]
	found chan struct{} // closed once first is set

	mu       sync.Mutex       // guards mappings: written when a file grows or closes, read after a fault
	mappings map[*file][]byte // of the open files
}

func newMonitor(path string) *monitor {
	return &monitor{path: path, found: make(chan struct{}), mappings: map[*file][]byte{}}
}

func (m *monitor) damage() error {
	if first := m.first.Load(); first != nil {
		return first
	}
	return nil
}

// report records cause as damage and returns the first damage recorded. It returns nil if cause is nil.
func (m *monitor) report(cause error) error {
	if cause == nil {
		return nil
	}
	if m.first.CompareAndSwap(nil, &DamageError{Path: m.path, Err: cause}) {
		close(m.found)
	}
	return m.first.Load()
}

// abort panics with a *DamageError unless cause is nil. It serves Reader's methods, which return no error.
func (m *monitor) abort(cause error) {
	if cause != nil {
		panic(m.report(cause))
	}
}

func (m *monitor) guard(fn func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			if !m.explains(p) {
				panic(p)
			}
			err = m.damage()
		}
	}()
	return fn()
}

// check is guard for a function whose every error means damage.
func (m *monitor) check(fn func() error) error { return m.report(m.guard(fn)) }

// explains reports whether a recovered panic was caused by damage, and records the damage. A memory fault counts only
// if its address lies in the mapping of an open database file. Any other panic is a bug.
func (m *monitor) explains(panicked any) bool {
	switch p := panicked.(type) {
	case *DamageError:
		return p == m.first.Load()
	case interface{ Addr() uintptr }:
		m.mu.Lock()
		defer m.mu.Unlock()
		for _, data := range m.mappings {
			if offset := p.Addr() - uintptr(unsafe.Pointer(unsafe.SliceData(data))); offset < uintptr(len(data)) {
				_ = m.report(fmt.Errorf("cannot read offset %d: the file was truncated or the disk failed", offset))
				return true
			}
		}
	}
	return false
}

func (m *monitor) track(f *file, mapping []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mappings[f] = mapping
}

func (m *monitor) untrack(f *file) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.mappings, f)
}
