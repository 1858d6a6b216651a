package propose

import (
	"context"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/mailbox"
	"sluice/stages/wire"
)

// messageKind tags the messages to the loop. They are structs rather than interfaces to avoid an allocation each.
type messageKind uint8

const (
	registered messageKind = iota // callerMessage: cell is a new request
	blocked                       // callerMessage: request id waits for room in its lane until abort is called
	withdrawn                     // callerMessage: the caller of request id gives up, with cause
	applied                       // resultMessage: request id has its result
	rejected                      // resultMessage: entry, of request id, can never be committed
)

// callerMessage comes from a goroutine in Propose or ProposeConfChange.
type callerMessage struct {
	kind    messageKind
	awaited bool // see AwaitOutcome
	id      uint64
	cell    *cell
	abort   context.CancelFunc
	cause   error
}

// resultMessage comes from apply or replicate.
type resultMessage struct {
	kind   messageKind
	why    Refusal
	id     uint64
	entry  *raftpb.Entry
	result wire.Result
}

// callerMessagesMax is the capacity of the callers mailbox. The loop empties it even while the lanes are paused.
const callerMessagesMax = 4096

// fixedSize exposes the meters of a mailbox whose limits the stage depends on, and ignores changes to those limits.
type fixedSize struct{ mailbox.Metered }

func (fixedSize) SetCapacity(int)   {}
func (fixedSize) SetBytesMax(int64) {}
func (fixedSize) SetBatchMax(int)   {}

// levels are the inputs of which only the newest value matters. The sender stores the value and wakes the loop.
type levels struct {
	standing atomic.Pointer[Standing] // from replicate
	backlog  atomic.Int64             // from replicate
	ticked   atomic.Bool              // from the clock; the loop clears it
	closing  atomic.Bool              // from Close
}

// expects reports whether the loop needs the outcome of request id. Sending only those outcomes bounds the results
// mailbox, and keeps other members' entries from waking the loop.
func (s *Stage) expects(id uint64) bool {
	return id != 0 && (s.Awaited(id) || s.submitted.ids.has(id) || id == s.confID.Load())
}

// post queues m without waking the loop. The mailbox has room for every expected message. Should duplicates ever fill
// it, the drop is counted and has the effect of a lost peer message: the request times out.
func (s *Stage) post(m resultMessage) {
	_ = s.results.Sender(mailbox.Drop).Leave(context.Background(), m) // closed: no caller is left
}

// flush wakes the loop, which receives the posted messages as one batch.
func (s *Stage) flush() { s.results.Sender(mailbox.Drop).Nudge() }

// Complete delivers results to their callers and ignores those without one. It never waits and does not keep the slice.
func (s *Stage) Complete(results []wire.Result) {
	posted := false
	for i := range results {
		if id := results[i].ID; s.expects(id) {
			s.post(resultMessage{kind: applied, id: id, result: results[i]})
			posted = true
		}
	}
	if posted {
		s.flush()
	}
}

// Refuse takes back entries of which no copy can be committed. It never waits.
func (s *Stage) Refuse(entries []*raftpb.Entry, why Refusal) {
	for _, e := range entries {
		if id := entryID(e); s.expects(id) {
			s.post(resultMessage{kind: rejected, id: id, entry: e, why: why})
		}
	}
	s.flush()
}

// entryID returns the request ID of an entry, or 0 if it has none.
func entryID(e *raftpb.Entry) uint64 {
	if e.GetType() == raftpb.EntryConfChange {
		var cc raftpb.ConfChange
		if proto.Unmarshal(e.GetData(), &cc) != nil {
			return 0
		}
		return cc.GetId()
	}
	return wire.IDOf(e.GetData())
}

// Standing reports who leads. It never waits.
func (s *Stage) Standing(st Standing) {
	s.reads.stand(st)
	s.levels.standing.Store(&st)
	s.wake()
}

// Backlog reports how many bytes are appended but not applied. It never waits.
func (s *Stage) Backlog(bytes int64) {
	was := s.levels.backlog.Swap(bytes)
	limits := s.limits.Load()
	for _, l := range []Lane{Client, System} {
		if limit := limits.backlogOf(l); was > limit && bytes <= limit {
			s.wake()
		}
	}
}

// Tick makes the stage check its deadlines. It never waits.
func (s *Stage) Tick() {
	s.levels.ticked.Store(true)
	s.wake()
}

func (s *Stage) wake() {
	_ = s.events.Sender(mailbox.Latest).Send(context.Background(), struct{}{}) // never closed, never full
}
