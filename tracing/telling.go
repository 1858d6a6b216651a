package tracing

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strconv"
	"time"

	"go.uber.org/zap"
)

// telling is one request that is to be told of.
type telling struct {
	why  keep
	due  int64 // of Clock
	trip Trip  // of what was noticed: context, term and index
	op   Operation
}

// tellingsAtOnce bounds how many requests are worked on together, and so how many are asked for in one question.
const tellingsAtOnce = 64

// Run tells of what comes, some time after it ended. It ends with mailbox.ErrClosed after Close, with ctx's error
// when that ends.
func (t *Tracer) Run(ctx context.Context) error {
	var batch []telling
	for {
		var err error
		if batch, err = t.in.Receiver().Receive(ctx, batch[:0]); err != nil {
			return err
		}
		for rest := batch; len(rest) > 0; {
			if err := t.await(ctx, rest[0].due); err != nil {
				return err
			}
			n, now := 1, Clock()
			for n < min(len(rest), tellingsAtOnce) && (rest[n].due <= now || t.closed.Load()) {
				n++
			}
			t.tell(ctx, rest[:n])
			rest = rest[n:]
		}
		clear(batch)
	}
}

// await returns at due, or once the end has begun.
func (t *Tracer) await(ctx context.Context, due int64) error {
	wait := time.Duration(due - Clock())
	if wait <= 0 {
		return ctx.Err()
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-t.hurry:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// tell makes records and spans. A defect in it costs these, and no more.
func (t *Tracer) tell(ctx context.Context, batch []telling) {
	defer func() {
		if v := recover(); v != nil {
			t.counters.dropped(dropFault, len(batch))
			t.cfg.Logger.Error("failed to build a request trace", zap.String("error", fmt.Sprint(v)),
				zap.ByteString("stack", debug.Stack()))
		}
	}()
	home := t.home.Load()
	if home == nil {
		t.counters.dropped(dropStamps, len(batch))
		return
	}
	wall := time.Now().UnixNano() - Clock() // what to add to a time of Clock: steps of the wall clock move all alike
	cases := make([]*matter, 0, len(batch))
	for i := range batch {
		m := &batch[i]
		switch {
		case m.why != keepNoticed:
			cases = append(cases, t.matter(home, m, wall))
		case !t.room():
		default:
			t.noticed(home, m, wall)
		}
	}
	t.ask(ctx, home, cases, t.asked)
	for _, c := range cases {
		if c.of = nil; t.conclude(home, c, wall) {
			c.turnToFollowers(home)
		}
	}
	t.ask(ctx, home, cases, t.askedAgain)
}

// led is a read's round as its leader has stamped it; zero if that is not known.
func (c *matter) led() Stamp {
	if leader := c.other(c.leader); leader != nil && c.trip.Index == 0 {
		return leader.Round
	}
	return Stamp{}
}

// turnToFollowers makes the question for their part of a read.
func (c *matter) turnToFollowers(home *Home) {
	round := c.led()
	if round.Heartbeat == 0 {
		return
	}
	c.ask = question{Context: c.trip.Context, Term: round.Term, Heartbeat: round.Heartbeat}
	c.ask.Context.Span = c.trip.Context.part(c.self, spanRound, 0)
	for _, f := range home.Members() {
		if f.ID != c.self && f.ID != c.leader {
			c.of = append(c.of, f.ID)
		}
	}
}

// matter is one of this member's requests while it is told of.
type matter struct {
	evidence
	why keep
	op  Operation
	ask question
	of  []uint64 // members to ask, nil for none
}

func (t *Tracer) matter(home *Home, m *telling, wall int64) *matter {
	trip := &m.trip
	c := &matter{
		why: m.why, op: m.op, evidence: evidence{trip: trip, self: home.ID, leader: home.Leader(), beat: t.cfg.Beat},
	}
	c.own = home.Trails.story(trip.Term, trip.Index, trip.Round, 0)
	c.own.Member = home.ID
	sampled := trip.Context.Sampled
	if !trip.Context.Valid() && t.cfg.Exporter != nil {
		trip.Context = newTrace(rand.Uint64())
	}
	c.ask = question{Term: trip.Term, Index: trip.Index, Round: trip.Round}
	if m.why == keepSlow {
		c.ask.Took = trip.Ended - trip.Arrived
	}
	if trip.Round != 0 && trip.Index == 0 && m.why != keepSlow {
		if c.leader != home.ID && c.leader != 0 {
			c.of = []uint64{c.leader}
		}
	} else if (trip.Index != 0 || trip.Round != 0) && m.why != keepSampled {
		for _, f := range home.Members() {
			if f.ID != home.ID {
				c.of = append(c.of, f.ID)
			}
		}
	}
	if t.cfg.Exporter != nil && (!sampled || trip.Index == 0) { // the others have noticed sampled entries
		c.ask.Context = trip.Context
		if trip.Index == 0 {
			c.ask.Context.Span = trip.Context.part(home.ID, spanRound, 0)
		} else if trip.Code == 0 {
			c.ask.Revision = trip.Revision
		}
	}
	if last := trip.Phases.lastForward(); last.lease != 0 {
		c.askAboutLease(last, wall)
	}
	return c
}

// conclude makes a matter's record and spans, and says whether it has exported any.
func (t *Tracer) conclude(home *Home, c *matter, wall int64) bool {
	t.counters.kept[c.why].Inc()
	pieces := way(c.trip, &c.own)
	var blame, where string
	if c.why == keepSlow {
		c.wall, c.own.stalls = wall, t.stalls.during(c.trip.Arrived, c.trip.Ended)
		c.own.Pauses, _ = t.pulse.since(c.trip.Arrived)
		blame, where = t.judge(home, c, pieces)
		t.records.add(Clock(), t.record(c.trip, pieces, blame, where, wall))
	}
	if t.cfg.Exporter == nil || !t.room() {
		return false
	}
	s := spanning{t: t, home: home, wall: wall, context: &c.trip.Context}
	s.request(c, pieces, blame, where)
	t.cfg.Exporter.Export(s.spans)
	addExemplars(t.cfg.Metrics, c.trip, pieces, wall)
	return true
}

// judge makes the verdict on a slow request, and counts it and its time.
func (t *Tracer) judge(home *Home, c *matter, pieces []piece) (blame, where string) {
	if c.trip.Gap > 0 {
		c.catch = home.Trails.Proposal(0, c.trip.ReadIndex)
		c.catch.findJob(home.Pacer)
	}
	c.own.findJob(home.Pacer)
	guilty, costs := c.verdict(pieces)
	for of, cost := range costs {
		t.cfg.Metrics.SlowSeconds.WithLabelValues(of.word, t.name(home, of.where)).Add(cost.Seconds())
	}
	where = t.name(home, guilty.where)
	t.cfg.Metrics.Slow.WithLabelValues(guilty.word, where).Inc()
	return guilty.word, where
}

// room says whether the exporter takes spans now; a request is dropped if not.
func (t *Tracer) room() bool {
	if t.cfg.Exporter.Room() {
		return true
	}
	t.counters.dropped(dropQueue, 1)
	return false
}

// name of a member, its id if it has none, empty for 0.
func (t *Tracer) name(home *Home, id uint64) string {
	if id == 0 {
		return ""
	}
	if id == home.ID {
		return t.cfg.Name
	}
	list := home.Members()
	if i := slices.IndexFunc(list, func(f Fellow) bool { return f.ID == id }); i >= 0 && list[i].Name != "" {
		return list[i].Name
	}
	return strconv.FormatUint(id, 16)
}

func (t *Tracer) record(trip *Trip, pieces []piece, blame, where string, wall int64) Record {
	r := Record{
		At: time.Unix(0, trip.Arrived+wall), Method: trip.Method, Member: t.cfg.Name, Client: trip.Client, User: trip.User,
		Took: time.Duration(trip.Ended - trip.Arrived), Code: codeName(trip.Code), Term: trip.Term, Index: trip.Index,
		Revision: trip.Revision, Bytes: trip.Bytes, Blame: blame, Where: where,
		Parts: make([]Part, 0, len(pieces)),
	}
	if trip.Context.Valid() {
		r.Trace = trip.Context.TraceID()
	}
	for _, p := range pieces {
		r.Parts = append(r.Parts, Part{
			Name: p.name, Start: time.Duration(p.from - trip.Arrived), Took: time.Duration(p.to - p.from),
			Depth: p.stamp.Depth, Count: p.stamp.Count,
		})
	}
	return r
}

// codeNames are the gRPC status codes as traces and records show them.
//
// Rule: contract/operations.md section 5.
var codeNames = [...]string{
	"OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS",
	"PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE", "UNIMPLEMENTED",
	"INTERNAL", "UNAVAILABLE", "DATA_LOSS", "UNAUTHENTICATED",
}

func codeName(code uint32) string {
	if int(code) < len(codeNames) {
		return codeNames[code]
	}
	return "CODE(" + strconv.FormatUint(uint64(code), 10) + ")"
}
