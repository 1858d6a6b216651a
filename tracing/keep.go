package tracing

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"sluice/internal/pacer"
)

// A member that tells of a slow request asks the others for their part of it, all requests of a moment in one
// question: CallKeep, below the peers' own path for calls between members of this daemon. Who is asked answers from
// its trails, in wall-clock times, and exports its own spans. Both are JSON and carry a version: an unknown one is
// refused, unknown fields are not looked at. A read takes two questions: only the leader knows by which heartbeat it
// asked the followers.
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
	// askedPerSecond bounds the requests that are asked for, and questionsPerSecond those that are answered.
	askedPerSecond     = 500
	questionsPerSecond = 2000
)

var (
	// ErrKeep is a question or an answer that is none.
	ErrKeep = errors.New("tracing: malformed peer message")
	// ErrBusy is the answer to too many questions.
	ErrBusy = errors.New("tracing: peer query rate limit exceeded")
)

// question asks for one request.
type question struct {
	Context   Context // invalid: no spans are wanted
	Term      uint64
	Index     uint64
	Round     uint64
	Heartbeat uint64 // of Term
	Revision  int64
	Took      int64 // nanoseconds, of a slow request; it asks for the stalls around it
	Lease     int64 // of a forwarded lease request
	Ended     int64 // when the response to it arrived, in nanoseconds of Unix time
}

// The wire forms. Times are nanoseconds of Unix time.
type (
	wireQuestions struct {
		Version int            `json:"v"`
		From    uint64         `json:"from"`
		List    []wireQuestion `json:"ask"`
	}
	wireQuestion struct {
		Context   []byte `json:"c,omitempty"` // as Context.Append has it
		Term      uint64 `json:"t,omitempty"`
		Index     uint64 `json:"i,omitempty"`
		Round     uint64 `json:"r,omitempty"`
		Heartbeat uint64 `json:"h,omitempty"`
		Revision  int64  `json:"rev,omitempty"`
		Took      int64  `json:"took,omitempty"`
		Lease     int64  `json:"lease,omitempty"`
		Ended     int64  `json:"ended,omitempty"`
	}
	wireAnswers struct {
		Version int         `json:"v"`
		List    []wireStory `json:"told"` // one for each question
	}
	wireStory struct {
		Append    *wireStamp  `json:"append,omitempty"`
		Persist   *wireStamp  `json:"persist,omitempty"`
		Commit    *wireStamp  `json:"commit,omitempty"`
		Apply     *wireStamp  `json:"apply,omitempty"`
		Round     *wireStamp  `json:"round,omitempty"`
		Lease     *wireStamp  `json:"lease,omitempty"`
		Persisted []wireStamp `json:"persisted,omitempty"`
		Applied   []wireStamp `json:"applied,omitempty"`
		Acks      []wireStamp `json:"acks,omitempty"`
		Pauses    []wireStamp `json:"pauses,omitempty"`
		Felt      bool        `json:"felt,omitempty"`
		Stalls    []stall     `json:"stalls,omitempty"` // older members neither send nor read it
		Job       pacer.Kind  `json:"job,omitempty"`    // likewise
	}
	wireStamp struct {
		In        int64  `json:"in,omitempty"`
		Out       int64  `json:"out"`
		Term      uint64 `json:"t,omitempty"`
		Write     int64  `json:"w,omitempty"`
		Sync      int64  `json:"s,omitempty"`
		Peer      uint64 `json:"p,omitempty"`
		Heartbeat uint64 `json:"h,omitempty"`
	}
)

// Answer answers a question of another member, and exports this member's spans of what it asks for. ErrKeep: it is
// no question; ErrBusy: it is one too many. Any goroutine may call it.
func (t *Tracer) Answer(body []byte) ([]byte, error) {
	home := t.home.Load()
	if home == nil {
		return nil, ErrBusy
	}
	asker, list, err := decodeQuestions(body)
	if err != nil {
		return nil, err
	}
	if !t.questions.take(Clock(), int64(len(list))) {
		t.counters.dropped(dropAsk, len(list))
		return nil, ErrBusy
	}
	wall := time.Now().UnixNano() - Clock()
	answers := wireAnswers{Version: keepVersion, List: make([]wireStory, len(list))}
	for i := range list {
		q := &list[i]
		story := home.Trails.story(q.Term, q.Index, q.Round, asker)
		story.Heartbeat = home.Trails.heartbeat(q.Term, q.Heartbeat)
		story.lease = home.Trails.Leases.find(q.Lease, q.Ended-wall)
		story.stalls = t.stalls.around(&story, q.Took)
		if !story.Told() {
			answers.List[i].Stalls = shiftStalls(story.stalls, wall)
			if q.Took == 0 || q.Index != 0 { // followers are asked about a slow read only for their stalls
				t.counters.dropped(dropStamps, 1)
			}
			continue
		}
		if q.Took > 0 {
			story.findJob(home.Pacer)
		}
		story.Pauses, story.Felt = t.pulse.since(cmp.Or(story.Append.In, story.lease.In) - int64(pausesBefore))
		answers.List[i] = story.wire(wall)
		if q.Context.Valid() && t.cfg.Exporter != nil && t.room() {
			t.counters.kept[keepAsked].Inc()
			s := spanning{t: t, home: home, wall: wall, context: &q.Context}
			s.asked(&story, q)
			t.cfg.Exporter.Export(s.spans)
		}
	}
	return json.Marshal(answers)
}

// asked makes the spans that another member has asked for.
func (s *spanning) asked(story *Story, q *question) {
	if r := story.Round; r.Out != 0 {
		s.add(q.Context.Span, partQuorum, 0, r.In, r.Out, Attr{Key: "member", Text: s.t.cfg.Name})
	}
	s.heartbeat(q.Context.Span, story.Heartbeat)
	s.leaseServed(story.lease)
	if q.Index != 0 {
		s.fellow(story, q.Term, q.Index)
	}
	s.watched(q.Context.Span, q.Revision, story.Apply)
}

// ask puts the questions of all matters to the members that they are for, at the same time, and adds what they know.
// Those beyond limit are not asked for.
func (t *Tracer) ask(ctx context.Context, home *Home, cases []*matter, limit *pace) {
	of := map[uint64][]*matter{}
	for _, c := range cases {
		if len(c.of) == 0 {
			continue
		}
		if !limit.take(Clock(), 1) {
			t.counters.dropped(dropAsk, 1)
			continue
		}
		for _, id := range c.of {
			of[id] = append(of[id], c)
		}
	}
	if len(of) == 0 || home.Ask == nil {
		return
	}
	type outcome struct {
		id      uint64
		list    []*matter
		stories []Story
		err     error
	}
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	outcomes, waiting := make(chan outcome, len(of)), 0
	for _, f := range home.Members() {
		until, spared := t.spared[f.ID]
		if list := of[f.ID]; len(list) > 0 && f.Sluice && (!spared || Clock() >= until) {
			waiting++
			go func() { // as many as there are members, each for askMax at most
				stories, err := askOne(ctx, home, f.ID, list)
				outcomes <- outcome{f.ID, list, stories, err}
			}()
		}
	}
	for range waiting {
		o := <-outcomes
		t.counters.asked(len(o.list), o.err == nil)
		if o.err != nil {
			t.spared[o.id] = Clock() + int64(askSpare)
			continue
		}
		delete(t.spared, o.id)
		for i, c := range o.list {
			if o.stories[i].Told() || len(o.stories[i].stalls) > 0 {
				o.stories[i].Member = o.id
				c.others = append(c.others, o.stories[i])
			}
		}
	}
}

func askOne(ctx context.Context, home *Home, id uint64, list []*matter) ([]Story, error) {
	q := wireQuestions{Version: keepVersion, From: home.ID}
	for _, c := range list {
		w := wireQuestion{
			Term: c.ask.Term, Index: c.ask.Index, Round: c.ask.Round, Heartbeat: c.ask.Heartbeat, Revision: c.ask.Revision,
			Took: c.ask.Took, Lease: c.ask.Lease, Ended: c.ask.Ended,
		}
		if c.ask.Context.Valid() {
			w.Context = c.ask.Context.Append(nil)
		}
		q.List = append(q.List, w)
	}
	body, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	answer, err := home.Ask(ctx, id, body)
	if err != nil {
		return nil, err
	}
	return decodeAnswers(answer, len(list))
}

func decodeQuestions(body []byte) (from uint64, list []question, err error) {
	var w wireQuestions
	if err := decodeKeep(body, &w, &w.Version); err != nil {
		return 0, nil, err
	}
	if len(w.List) > tellingsAtOnce {
		return 0, nil, fmt.Errorf("%w: query lists too many requests (%d)", ErrKeep, len(w.List))
	}
	for _, q := range w.List {
		out := question{
			Term: q.Term, Index: q.Index, Round: q.Round, Heartbeat: q.Heartbeat, Revision: q.Revision, Took: q.Took,
			Lease: q.Lease, Ended: q.Ended,
		}
		if len(q.Context) > 0 {
			var ok bool
			if out.Context, ok = DecodeContext(q.Context); !ok {
				return 0, nil, fmt.Errorf("%w: invalid trace context", ErrKeep)
			}
		}
		list = append(list, out)
	}
	return w.From, list, nil
}

func decodeAnswers(body []byte, want int) ([]Story, error) {
	var w wireAnswers
	if err := decodeKeep(body, &w, &w.Version); err != nil {
		return nil, err
	}
	if len(w.List) != want {
		return nil, fmt.Errorf("%w: got %d results for %d requests", ErrKeep, len(w.List), want)
	}
	list := make([]Story, 0, want)
	for i := range w.List {
		list = append(list, w.List[i].story())
	}
	return list, nil
}

func decodeKeep(body []byte, into any, version *int) error {
	if len(body) > keepBytesMax {
		return fmt.Errorf("%w: too large (%d bytes)", ErrKeep, len(body))
	}
	if err := json.Unmarshal(body, into); err != nil {
		return fmt.Errorf("%w: %w", ErrKeep, err)
	}
	if *version != keepVersion {
		return fmt.Errorf("%w: version %d, want %d", ErrKeep, *version, keepVersion)
	}
	return nil
}

func (s *Story) wire(wall int64) (w wireStory) {
	one := func(st Stamp) *wireStamp {
		if st.Out == 0 {
			return nil
		}
		out := wireStamp{
			In: st.In + wall, Out: st.Out + wall, Term: st.Term, Write: int64(st.Write), Sync: int64(st.Sync), Peer: st.Peer,
			Heartbeat: st.Heartbeat,
		}
		if st.In == 0 {
			out.In = 0
		}
		return &out
	}
	all := func(list []Stamp) (out []wireStamp) {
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
	}
}

func (w *wireStory) story() (s Story) {
	one := func(w *wireStamp) Stamp {
		if w == nil {
			return Stamp{}
		}
		return Stamp{
			In: w.In, Out: w.Out, Term: w.Term, Write: time.Duration(w.Write), Sync: time.Duration(w.Sync), Peer: w.Peer,
			Heartbeat: w.Heartbeat,
		}
	}
	all := func(list []wireStamp, most int) (out []Stamp) {
		for i := range list[:min(len(list), most)] {
			out = append(out, one(&list[i]))
		}
		return out
	}
	return Story{
		Append: one(w.Append), Persist: one(w.Persist), Commit: one(w.Commit), Apply: one(w.Apply), Round: one(w.Round),
		Persisted: all(w.Persisted, chainMax), Applied: all(w.Applied, chainMax), Acks: all(w.Acks, acksMax),
		Pauses: all(w.Pauses, pausesMax), Felt: w.Felt, stalls: w.Stalls[:min(len(w.Stalls), storyStallsMax)],
		lease: one(w.Lease), job: w.Job,
	}
}
