package tracer

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"sluice/internal/loads"
	"sluice/internal/pacer"
	"sluice/tracing"
	"sluice/tracing/internal/budget"
	"sluice/tracing/internal/sampling"
)

// This file has the protocol of a lookup, and the side that responds to it. One call carries the questions about a
// batch of requests: outliers, sampled reads and forwarded lease requests. The peer returns its timestamps in
// wall-clock time and exports its own spans, for a write once it has finished with the entry. The query is JSON with a
// version: an unknown version is refused, and unknown fields are ignored. The response has the form of
// peerquery_compact.go.
// A read takes two calls, because only the leader knows which heartbeat confirmed its round.
//
// Rule: design.md section 6.

// CallKeep is the name of the call.
const CallKeep = "keep"

const (
	keepVersion = 1
	// keepBytesMax bounds a question and its answer.
	keepBytesMax = 1 << 20
	// askMax is how long an answer is waited for, and askSpare how long a member that gave none is spared.
	askMax   = time.Second
	askSpare = 2 * time.Second
	// pausesBefore is how long before an entry came a member's pauses may have to do with it.
	pausesBefore = 10 * time.Second
	// queriesPerSecond bounds the calls that a member answers.
	queriesPerSecond = 1000
	// questionsMax bounds the questions of one call.
	questionsMax = 2048
)

var (
	// ErrKeep is a question or an answer that is none.
	ErrKeep = errors.New("tracing: malformed peer message")
	// ErrBusy is the answer to too many questions.
	ErrBusy = errors.New("tracing: peer query rate limit exceeded")
)

// The wire forms. Times are nanoseconds of Unix time.
type (
	wireQuestions struct {
		Version int        `json:"v"`
		From    uint64     `json:"from"`
		List    []question `json:"ask"`
		More    []question `json:"more,omitempty"` // continues List; only read, because peers may split their list

		Compact  int   `json:"compact,omitempty"`  // the newest compactVersion that the sender reads
		Budgeted bool  `json:"budgeted,omitempty"` // the sender's tracing is off, and it rests if the response says so
		Age      int64 `json:"age,omitempty"`      // the time since the oldest of the requests ended
	}
	// question is about one request, or about all sampled reads of one round.
	question struct {
		Context   []byte `json:"c,omitempty"`  // the parent of the spans; empty if none are wanted
		Contexts  []byte `json:"cs,omitempty"` // the same for the round's other reads
		Sampled   bool   `json:"s,omitempty"`  // it is no outlier
		InEntry   bool   `json:"e,omitempty"`  // the entry has already carried the context
		Term      uint64 `json:"t,omitempty"`
		Index     uint64 `json:"i,omitempty"`
		Round     uint64 `json:"r,omitempty"`
		Heartbeat uint64 `json:"h,omitempty"` // its number in Term
		Revision  int64  `json:"rev,omitempty"`
		Took      int64  `json:"took,omitempty"`  // by a slow request; it asks for the pauses and stalls around it
		Lease     int64  `json:"lease,omitempty"` // of a forwarded lease request
		Ended     int64  `json:"ended,omitempty"` // when the response to that arrived

		parents []tracing.Context // Context and Contexts, decoded
	}
	wireAnswers struct {
		List []wireStory   // one for each question
		rest time.Duration // until the member can afford another query
	}
	wireStory struct {
		Append    *wireStamp
		Persist   *wireStamp
		Commit    *wireStamp
		Apply     *wireStamp
		Round     *wireStamp
		Lease     *wireStamp
		Persisted []wireStamp
		Applied   []wireStamp
		Acks      []wireStamp
		Pauses    []wireStamp
		Felt      bool
		DiskBound bool
		Stalls    []stall
		Job       pacer.Kind
		Load      *loads.Traffic
		Floors    *floors
		NoSpans   bool // spans were wanted, but none will be exported
	}
	wireStamp struct {
		In        int64
		Out       int64
		Term      uint64
		Write     int64
		Sync      int64
		Peer      uint64
		Bytes     int64
		Heartbeat uint64
	}
)

// Answer answers a question of another member, and exports this member's spans of what it asks for. ErrKeep: it is
// no question; ErrBusy: it is one too many. Any goroutine may call it.
func (t *Tracer) Answer(body []byte) ([]byte, error) {
	home := t.home.Load()
	if home == nil {
		return nil, ErrBusy
	}
	query, list, err := decodeQuestions(body)
	if err != nil {
		return nil, err
	}
	if !t.queries.Take(tracing.Clock(), 1) {
		t.counters.drops[dropAsk].Add(float64(len(list)))
		return nil, ErrBusy
	}
	var b spanBuilder
	b.refresh(t, home)
	rounds := roundIndex{trail: home.Trails.Round, peer: query.From}
	floors := sync.OnceValue(func() *floors { return floorsOf(home.Trails) })
	answers := wireAnswers{List: make([]wireStory, len(list))}
	for i := range list {
		q := &list[i]
		story := Proposal(home.Trails, q.Term, q.Index)
		story.Round, story.Heartbeat = rounds.find(q.Round), heartbeatOf(home.Trails, q.Term, q.Heartbeat)
		story.lease = home.Trails.Leases.Find(q.Lease, q.Ended-b.wall)
		story.stalls = t.stalls.around(&story, q.Took, query.Age)
		if q.Took > 0 {
			story.load, story.floors = t.survey.load.Load(), floors()
			story.findJob(home.Pacer)
			story.findDiskWait(home, story.lease.In, story.lease.Out)
			story.Pauses, story.Felt = t.pulse.since(cmp.Or(story.Append.In, story.lease.In, tracing.Clock()) - int64(pausesBefore))
		}
		answers.List[i] = story.wire(b.wall)
		answers.List[i].NoSpans = len(q.parents) > 0 && !t.exportAsked(&b, q, &story)
	}
	if query.Budgeted {
		// A refusal would leave the sender's verdicts without evidence, so it is told to rest instead.
		t.budget.Charge(budget.Respond, budget.Cost{CPU: callCPU + time.Duration(len(list))*questionCPU}, tracing.Clock())
		answers.rest = t.budget.Rest(budget.Respond, tracing.Clock())
	}
	return encodeCompact(&answers), nil
}

// exportAsked exports the spans that a question asks for, and reports whether it could. A write waits until this member
// has finished with it.
func (t *Tracer) exportAsked(b *spanBuilder, q *question, story *Story) bool {
	priority := sampling.Outlier
	if q.Sampled {
		priority = sampling.Started
	}
	switch {
	case !t.exporting.Load() || !story.Told():
		return false
	case q.InEntry && !t.shedEntries[q.Index%tracing.EntrySlots].CompareAndSwap(q.Index, 0):
		return true
	case q.Index != 0:
		p := pendingPart{context: q.parents[0], why: keepAsked, term: q.Term, index: q.Index, revision: q.Revision}
		return t.admitEntry(p, priority)
	case !t.admits(priority, &q.parents[0]):
		t.counters.drops[dropQueue].Add(float64(len(q.parents)))
		return false
	}
	for _, parent := range q.parents {
		b.peerRead(parent, story)
		t.buffer.Write(b.spans, false)
	}
	t.counters.kept[keepAsked].Add(float64(len(q.parents)))
	return true
}

func (w wireQuestions) encode(list []question) ([]byte, error) {
	w.Version, w.Compact, w.List = keepVersion, compactVersion, list
	return json.Marshal(w)
}

func decodeQuestions(body []byte) (w wireQuestions, list []question, err error) {
	if len(body) > keepBytesMax {
		return wireQuestions{}, nil, fmt.Errorf("%w: too large (%d bytes)", ErrKeep, len(body))
	}
	if err := json.Unmarshal(body, &w); err != nil {
		return wireQuestions{}, nil, fmt.Errorf("%w: %w", ErrKeep, err)
	}
	if w.Version != keepVersion || w.Compact < compactVersion {
		return wireQuestions{}, nil, fmt.Errorf("%w: version %d.%d, want %d.%d",
			ErrKeep, w.Version, w.Compact, keepVersion, compactVersion)
	}
	if list = append(w.List, w.More...); len(list) > questionsMax {
		return wireQuestions{}, nil, fmt.Errorf("%w: query lists too many requests (%d)", ErrKeep, len(list))
	}
	for i := range list {
		q := &list[i]
		q.parents = make([]tracing.Context, 0, (len(q.Context)+len(q.Contexts))/tracing.ContextBytes)
		for encoded := range slices.Chunk(append(q.Context, q.Contexts...), tracing.ContextBytes) {
			c, ok := tracing.DecodeContext(encoded)
			if !ok {
				return wireQuestions{}, nil, fmt.Errorf("%w: invalid trace context", ErrKeep)
			}
			q.parents = append(q.parents, c)
		}
	}
	return w, list, nil
}

func decodeAnswers(body []byte, want int) (wireAnswers, error) {
	if len(body) == 0 || body[0] != compactVersion {
		return wireAnswers{}, fmt.Errorf("%w: unknown response format", ErrKeep)
	}
	w, err := decodeCompact(body)
	if err != nil {
		return wireAnswers{}, err
	}
	if len(w.List) != want {
		return wireAnswers{}, fmt.Errorf("%w: got %d results for %d requests", ErrKeep, len(w.List), want)
	}
	return w, nil
}

func (s *Story) wire(wall int64) (w wireStory) {
	one := func(st tracing.Stamp) *wireStamp {
		if st.Out == 0 {
			return nil
		}
		out := wireStamp{
			In: st.In + wall, Out: st.Out + wall, Term: st.Term, Write: int64(st.Write), Sync: int64(st.Sync), Peer: st.Peer,
			Heartbeat: st.Heartbeat, Bytes: st.Bytes,
		}
		if st.In == 0 {
			out.In = 0
		}
		return &out
	}
	all := func(list []tracing.Stamp) (out []wireStamp) {
		for _, st := range list {
			if w := one(st); w != nil {
				out = append(out, *w)
			}
		}
		return out
	}
	return wireStory{
		Append: one(s.Append), Persist: one(s.Persist), Commit: one(s.Commit), Apply: one(s.Apply), Round: one(s.Round),
		Persisted: all(s.Persisted), Applied: all(s.Applied), Acks: all(s.Acks), Lease: one(s.lease),
		Pauses: all(s.Pauses), Felt: s.Felt, Stalls: shiftStalls(s.stalls, wall), Job: s.job,
		DiskBound: s.diskBound, Load: s.load, Floors: s.floors,
	}
}

func (w *wireStory) story() (s Story) {
	one := func(w *wireStamp) tracing.Stamp {
		if w == nil {
			return tracing.Stamp{}
		}
		return tracing.Stamp{
			In: w.In, Out: w.Out, Term: w.Term, Write: time.Duration(w.Write), Sync: time.Duration(w.Sync), Peer: w.Peer,
			Heartbeat: w.Heartbeat, Bytes: w.Bytes,
		}
	}
	all := func(list []wireStamp, most int) (out []tracing.Stamp) {
		for i := range list[:min(len(list), most)] {
			out = append(out, one(&list[i]))
		}
		return out
	}
	return Story{
		Append: one(w.Append), Persist: one(w.Persist), Commit: one(w.Commit), Apply: one(w.Apply), Round: one(w.Round),
		Persisted: all(w.Persisted, chainMax), Applied: all(w.Applied, chainMax), Acks: all(w.Acks, acksMax),
		Pauses: all(w.Pauses, pausesMax), Felt: w.Felt, diskBound: w.DiskBound,
		stalls: w.Stalls[:min(len(w.Stalls), storyStallsMax)],
		lease:  one(w.Lease), job: w.Job, load: w.Load, floors: w.Floors,
	}
}
