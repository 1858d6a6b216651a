package mvcc

import (
	"cmp"
	"fmt"

	"sluice/internal/changed"
	"sluice/internal/meter"
	"sluice/stages/apply/backend"
	"sluice/stages/wire"
	"sluice/tracing"
)

// Store is the writing side: apply's goroutine alone calls it, in log order.
type Store struct {
	state

	// Fixed at Load.
	w          backend.Writer
	leases     Leases
	prevWanted func() bool

	compactionsReadAll bool
	metrics            *Metrics

	// The index since the last Publish.
	epoch     uint64 // pages of this epoch may change
	lent      bool   // the tree and its pages are the last view's: see part
	published *tree  // the tree of the last view; nil once it was reclaimed

	slabs      slabs
	loaded     []revision     // the records that Recall caches, in key order
	loadedFrom backend.Reader // that holds them
	arena      arena
	events     []wire.Event
	prevBytes  int    // the cost of the previous records in events; see prevBytesMax
	changes    uint32 // of the running transaction
	withheld   bool   // it copies a changed value, so it has no events: watchers read the store, which refuses it

	compactions compactions
	sum         uint32 // see RecordSum

	// Scratch of Txn.
	path    []bool
	scratch []byte

	// Meters, given out at Publish.
	counts   counts // since the last Publish
	putBytes int64
}

// newStore returns a store without keys.
func newStore(r backend.Reader, w backend.Writer, cfg Config, l Leases) *Store {
	budget := cfg.ValueCacheBytes
	if budget == 0 {
		budget = DefaultValueCacheBytes
	}
	m := cfg.Metrics
	meter.Default[tracing.Counter](tracing.Nop, &m.Puts, &m.Deletes, &m.Txns, &m.Ranges, &m.CompactionKeys)
	meter.Default[tracing.Gauge](tracing.Nop, &m.Keys, &m.PutBytes, &m.CachedBytes)
	if cfg.PrevWanted == nil {
		cfg.PrevWanted = func() bool { return true }
	}
	if cfg.Changed == nil {
		cfg.Changed = changed.Ignore{}
	}
	responseMax := int(min(cmp.Or(cfg.ResponseBytesMax, readBytesMax), readBytesMax))
	return &Store{
		state: state{
			tree: newTree(), reader: r, rev: 1, compactRev: -1, observer: cfg.Changed, writing: true,
			readMax: responseMax, changeMax: min(responseMax, changeBytesMax),
		},
		w:          w,
		leases:     l,
		prevWanted: cfg.PrevWanted,

		compactionsReadAll: cfg.CompactionsReadAll,
		metrics:            &m,
		epoch:              1,
		slabs:              newSlabs(budget),

		compactions: compactions{published: -1, started: -1, swept: -1},
	}
}

// Revision returns the main revision of the last change, 1 before any.
func (s *Store) Revision() int64 { return s.rev }

// CompactRevision returns the last compaction revision, -1 before any.
func (s *Store) CompactRevision() int64 { return s.compactRev }

// PendingEvents returns the events that TakeEvents would, and keeps them.
func (s *Store) PendingEvents() []wire.Event { return s.events }

// TakeEvents returns the events since the last call, in order. They belong to the caller: their bytes are
// shared with the backend's buffer and never change.
func (s *Store) TakeEvents() []wire.Event {
	ev := s.events
	s.events, s.prevBytes = nil, 0
	if len(ev) > 0 {
		s.events = make([]wire.Event, 0, min(len(ev), eventsExpectedMax)) // batches resemble their predecessors
	}
	return ev
}

// Publish returns the view of now, which is immutable unless it is given back by Reclaim. r shows everything written
// so far. The store reads from it, too, so r must stay valid until the next Publish, not only as long as the view is
// held.
func (s *Store) Publish(r backend.Reader) *View {
	if s.changes != 0 {
		panicNumbers("publish within a transaction: revision, changes", s.rev, int64(s.changes))
	}
	s.rewriteSparse(sparseStepMax)
	s.table = s.slabs.publish()
	s.published, s.lent = s.tree, true
	s.compactions.published = s.rev
	s.reader = r
	clear(s.recent)
	s.recent = s.recent[:0]
	s.meter()
	v := &View{state: s.state, metrics: s.metrics}
	v.tree, v.recent, v.writing = s.published, nil, false
	return v
}

// part leaves what the last view shows to its readers: the index that changes from now on is a copy.
func (s *Store) part() {
	if s.lent {
		s.tree, s.lent = s.tree.Clone(), false
		s.epoch++
	}
}

// Reclaim says that nobody reads the last view, nor another of the SameIndex, or ever will: until the next Publish the
// store then changes what it shares with them, instead of copies. For random puts that saves a tenth of what a put
// costs a member.
func (s *Store) Reclaim() {
	if s.lent {
		s.lent, s.published, s.compactions.published = false, nil, -1
	}
}

func (s *Store) meter() {
	m, c := s.metrics, &s.counts
	for _, add := range []struct {
		to tracing.Counter
		n  *int64
	}{{m.Puts, &c.puts}, {m.Deletes, &c.deletes}, {m.Ranges, &c.ranges}, {m.Txns, &c.txns}} {
		if *add.n != 0 {
			add.to.Add(float64(*add.n))
			*add.n = 0
		}
	}
	m.Keys.Set(float64(s.live))
	m.PutBytes.Set(float64(s.putBytes))
	m.CachedBytes.Set(float64(s.slabs.bytes))
}

// eventsExpectedMax bounds the room made for the next batch's events.
const eventsExpectedMax = 256

// String names the store's revisions, for panics and tests.
func (s *Store) String() string {
	return fmt.Sprintf("revision %d, compacted %d, %d keys", s.rev, s.compactRev, s.live)
}
