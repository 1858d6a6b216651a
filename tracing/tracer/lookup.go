package tracer

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice/internal/calls"
	"sluice/tracing"
	"sluice/tracing/internal/budget"
)

// A lookup has a budget, which keeps each query and its response within keepBytesMax.
const (
	outliersMax  = 64 // in one lookup
	lookupBudget = 16 * questionsMax
	readCost     = 4
	questionCost = lookupBudget / questionsMax
	outlierCost  = lookupBudget / outliersMax
)

// lookup asks the other members about a batch of requests. They return their timestamps and export their spans. A
// sampled write's entry carries the trace context, so it needs at most the question of quorum.go. Lookups run one at a
// time.
type lookup struct {
	*Tracer
	local   *Home
	parts   []pendingPart
	cost    int
	rounds  map[uint64]*subject // sampled reads share one question for each round
	list    []*subject
	quorums []*subject // these have no requests
	members []Fellow
	wall    int64
	spared  map[uint64]int64 // until when a peer that did not respond is not asked
	floors  *floors          // this member's, once a verdict has needed them

	spent     budget.Cost
	peersRest time.Duration // the longest that a peer has asked for
}

// subject is one question, and the requests that it is about.
type subject struct {
	requests []*request
	question question
	peers    []uint64      // to ask
	evidence *evidence     // of a slow request
	round    tracing.Stamp // the leader's
	missing  []uint64

	completers []uint64 // of its quorum
}

func (r *request) needsLookup() bool {
	return !r.lookedUp &&
		(r.outlier || isRead(&r.trip) || r.trip.ChangesMembers() || r.trip.Phases.LastForward().Lease != 0)
}

// isRead reports whether a request went through a read round and not through the log.
func isRead(t *tracing.Trip) bool {
	return t.Round != 0 && t.Index == 0 && t.Phases.LastForward().Lease == 0
}

// add reports whether the lookup had room for a part.
func (l *lookup) add(p *pendingPart) bool {
	if l.cost >= lookupBudget {
		return false
	}
	r := p.request
	r.lookedUp, l.parts = true, append(l.parts, *p)
	shared := isRead(&r.trip) && !r.outlier
	if s := l.rounds[r.trip.Round]; shared && s != nil {
		s.requests = append(s.requests, r)
		l.cost += readCost
		return true
	}
	s := &subject{requests: []*request{r}}
	l.list, l.cost = append(l.list, s), l.cost+questionCost
	switch {
	case r.outlier:
		l.cost += outlierCost - questionCost
	case shared && l.rounds == nil:
		l.rounds = map[uint64]*subject{r.trip.Round: s}
	case shared:
		l.rounds[r.trip.Round] = s
	}
	return true
}

func (l *lookup) run(ctx context.Context) {
	defer l.recoverFault(false)
	l.members, l.wall = l.local.Members(), tracing.WallOffset()
	leader, rounds := l.local.Leader(), roundIndex{trail: l.local.Trails.Round}
	for _, s := range l.list {
		l.prepare(s, leader, rounds.find(s.requests[0].trip.Round))
	}
	l.askPeers(ctx, leader, slices.Concat(l.list, l.quorums))
	for _, s := range l.list {
		if s.evidence != nil {
			l.judge(s.requests[0], s.evidence)
		}
		l.prepareHeartbeats(s, leader)
	}
	l.askPeers(ctx, leader, l.list)
	for _, s := range l.list {
		for _, r := range s.requests {
			r.leader, r.round, r.missing = leader, s.round, s.missing
		}
	}
}

// prepare sets the first question of a subject. round is this member's stamp of its read round.
func (l *lookup) prepare(s *subject, leader uint64, round tracing.Stamp) {
	r, q, self := s.requests[0], &s.question, l.local.ID
	trip := &r.trip
	*q = question{Term: trip.Term, Index: trip.Index, Round: trip.Round, Sampled: !r.outlier}
	if r.outlier && r.why == keepSlow {
		q.Took = trip.Ended - trip.Arrived
		s.evidence = &evidence{trip: trip, self: self, leader: leader, beat: l.cfg.Beat, wall: l.wall}
		own := &s.evidence.own
		*own = Proposal(l.local.Trails, trip.Term, trip.Index)
		extend(l.local.Trails, own, trip.Index, tracing.Clock())
		own.Member, own.Round = self, round
	}
	switch last := trip.Phases.LastForward(); {
	case last.Lease != 0:
		s.peers, q.Lease, q.Ended = []uint64{last.Leader}, last.Lease, last.To+l.wall
		n := slices.IndexFunc(way(trip, &Story{}), func(p piece) bool { return p.to == last.To })
		s.wantSpans(func(c tracing.Context) tracing.Context { return c.Child(self, partForward, n) })
	case trip.Index != 0:
		s.peers = l.others(0)
		s.wantSpans(tracing.Context.ForPeers)
		if trip.Context.Sampled && !trip.ChangesMembers() {
			q.InEntry = true
		}
		if trip.Code == 0 && r.export {
			q.Revision = trip.Revision
		}
	case trip.Round != 0:
		s.wantSpans(func(c tracing.Context) tracing.Context { return c.Child(self, spanRound, 0) })
		if leader == self {
			s.round = round
		} else {
			s.peers = []uint64{leader}
		}
		if s.evidence != nil { // any member may have been short of CPU
			s.peers = l.others(0)
		}
	}
}

// prepareHeartbeats sets the second question of a read. Only the leader knows which heartbeat confirmed the round.
func (l *lookup) prepareHeartbeats(s *subject, leader uint64) {
	r := s.requests[0]
	s.peers, s.evidence = nil, nil
	if !r.export || !isRead(&r.trip) {
		return
	}
	if s.round.Out == 0 || slices.Contains(s.missing, leader) {
		s.round, s.missing = tracing.Stamp{}, l.others(0)
		return
	}
	s.missing = l.others(leader)
	if s.round.Direct() {
		s.missing = nil
	} else if s.round.Heartbeat != 0 { // otherwise it did not lead then, or votes alone
		s.peers, s.missing = s.missing, nil
		s.question = question{Term: s.round.Term, Heartbeat: s.round.Heartbeat, Sampled: !r.outlier}
		s.wantSpans(func(c tracing.Context) tracing.Context {
			return c.Child(l.local.ID, spanRound, 0).Child(leader, partQuorum, 0)
		})
	}
}

// wantSpans asks the peers to export their spans of each request, below the span that parent returns.
func (s *subject) wantSpans(parent func(tracing.Context) tracing.Context) {
	if !s.requests[0].export {
		return
	}
	contexts := make([]byte, 0, len(s.requests)*tracing.ContextBytes)
	for _, r := range s.requests {
		c := parent(r.trip.Context)
		contexts = c.Append(contexts)
	}
	s.question.Context, s.question.Contexts = contexts[:tracing.ContextBytes], contexts[tracing.ContextBytes:]
}

// others returns the IDs of the other members, without except.
func (l *lookup) others(except uint64) (ids []uint64) {
	for _, m := range l.members {
		if m.ID != l.local.ID && m.ID != except {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// peerQuery is the call to one peer.
type peerQuery struct {
	subjects []*subject
	response wireAnswers
	spent    budget.Cost
}

// askPeers sends each peer one query with all its questions, and waits for the responses.
func (l *lookup) askPeers(ctx context.Context, leader uint64, subjects []*subject) {
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	queries, failed := make([]peerQuery, len(l.members)), make([]bool, len(l.members))
	maps.DeleteFunc(l.spared, func(_ uint64, until int64) bool { return tracing.Clock() >= until })
	var asking sync.WaitGroup
	began := tracing.Clock()
	for i, m := range l.members {
		q := &queries[i]
		for _, s := range subjects {
			if slices.Contains(s.peers, m.ID) {
				q.subjects = append(q.subjects, s)
			}
		}
		_, spared := l.spared[m.ID]
		if len(q.subjects) == 0 || !m.Sluice || l.local.Ask == nil || spared {
			continue
		}
		asking.Go(func() {
			failed[i] = q.send(ctx, l, m.ID) != nil
			l.counters.asked(len(q.subjects), !failed[i])
		})
	}
	asking.Wait()
	l.spent.Transfer += time.Duration(tracing.Clock() - began)
	for i, m := range l.members {
		if failed[i] {
			l.spared[m.ID] = tracing.Clock() + int64(askSpare)
		}
		q := &queries[i]
		q.collect(m.ID, leader)
		l.spent.CPU += q.spent.CPU
		l.spent.Bytes += q.spent.Bytes
		l.peersRest = max(l.peersRest, q.response.rest)
	}
}

func (q *peerQuery) send(ctx context.Context, l *lookup, peer uint64) error {
	questions := make([]question, len(q.subjects))
	query := wireQuestions{From: l.local.ID, Budgeted: l.budget.Applies()}
	for i, s := range q.subjects {
		questions[i] = s.question
		if query.Budgeted {
			query.Age = max(query.Age, tracing.Clock()-s.requests[0].trip.Ended)
		}
	}
	body, err := query.encode(questions)
	if err != nil {
		return err
	}
	response, err := l.local.Ask(ctx, peer, body)
	q.spent = callCost(len(body) + len(response))
	if err != nil {
		return err
	}
	q.response, err = decodeAnswers(response, len(questions))
	return err
}

// collect adds the results in a peer's response to their subjects, and notes where its spans will be missing.
func (q *peerQuery) collect(peer, leader uint64) {
	for i, s := range q.subjects {
		if i >= len(q.response.List) {
			s.missing = append(s.missing, peer)
			continue
		}
		result := &q.response.List[i]
		if s.requests == nil {
			s.completers = result.completers(peer)
		}
		if result.NoSpans {
			s.missing = append(s.missing, peer)
		}
		if peer == leader && result.Round != nil {
			s.round = result.story().Round
		}
		if s.evidence != nil {
			if story := result.story(); story.Told() || story.Felt || len(story.stalls) > 0 {
				story.Member = peer
				s.evidence.others = append(s.evidence.others, story)
			}
		}
	}
}

// completeEvidence adds what this member knows about the time of the request.
func (l *lookup) completeEvidence(e *evidence) {
	trip := e.trip
	if l.floors == nil {
		l.floors = floorsOf(l.local.Trails)
	}
	e.own.load, e.own.floors, e.peers = l.survey.load.Load(), l.floors, len(l.members)-1
	for _, m := range l.members {
		if !m.Sluice && m.ID != e.self {
			e.foreign = append(e.foreign, m.ID)
		}
	}
	until := trip.Ended
	if trip.Interrupted() { // a client can give up before the loss of the leader is noticed
		until = tracing.Clock()
	}
	e.leaderless = wasLeaderless(l.local.Trails, trip.Arrived, until)
	e.heldBack, e.databaseWaits = heldBackSince(l.local.Trails, trip.Arrived), l.local.database.since(trip.Arrived)
	e.starved = l.starved.update(e.others, tracing.Clock())
	e.own.stalls = l.stalls.during(trip.Arrived-creditLag, trip.Ended+creditLag)
	e.own.Pauses, _ = l.pulse.since(trip.Arrived - backlogMax)
	e.own.findJob(l.local.Pacer)
	if trip.Gap > 0 {
		e.catch = Proposal(l.local.Trails, 0, trip.ReadIndex)
		extend(l.local.Trails, &e.catch, trip.ReadIndex, tracing.Clock())
		e.catch.findJob(l.local.Pacer)
	} else if trip.Phases != nil {
		e.catch.findDiskWait(l.local, trip.Arrived, trip.Ended)
	}
}

// judge gives a slow request its verdict, counts it and logs it.
func (l *lookup) judge(r *request, e *evidence) {
	l.completeEvidence(e)
	l.logEvidence(e)
	pieces := way(&r.trip, &e.own)
	verdict, costs := e.verdict(pieces)
	for c, cost := range costs {
		l.cfg.Metrics.SlowSeconds.WithLabelValues(c.word, l.slowLabel(c.where)).Add(cost.Seconds())
	}
	r.blame, r.where = verdict.word, l.name(l.local, l.members, verdict.where)
	r.cause = e.causeOf(verdict, costs)
	l.cfg.Metrics.Slow.WithLabelValues(r.blame, l.slowLabel(verdict.where)).Inc()
	if isTimed(&r.trip) {
		label := calls.Label{Outcome: calls.Judged, Name: verdict.word, Where: l.surveyLabel(verdict.where)}
		l.calls.AddSample(label, r.trip.Arrived, r.trip.Ended, r.represents.count, r.represents.seconds)
	}
	l.records.add(tracing.Clock(), r.record(l.cfg.Name, pieces, l.wall))
}
