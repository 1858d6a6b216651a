package incidents

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"time"

	"go.uber.org/zap"

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/internal/periodic"
	"sluice/internal/text"
	"sluice/server/diagnosis/advice"
	"sluice/server/diagnosis/findings"
	"sluice/server/diagnosis/statuspage"
	"sluice/tracing"
)

const (
	// startGrace is how long a started member may lack its peers and a leader before that is trouble.
	startGrace = 5 * time.Second
	// pausedAbove is the time between two ticks from which the member was not running. A look can take half of it.
	pausedAbove = 6 * time.Second
	// stepMin is the least step of the clock that is an event.
	stepMin = 10 * time.Second
	// stopWait bounds each of the last look and the last write.
	stopWait = 200 * time.Millisecond
	// queuedMax bounds the minutes that wait for the disk.
	queuedMax = 8
	// eventsMax bounds the events of a minute.
	eventsMax = 48
)

// Page is the part of statuspage.Pipeline that a minute is made of.
type Page interface {
	Symptoms() statuspage.Symptoms
	Look(ctx context.Context, window time.Duration) statuspage.Report
	AdviceWithKeys(statuspage.Report) advice.Advice
}

// Member is what Record observes.
type Member struct {
	Page     Page
	Events   *event.Log // which Page reads
	Standing func() Standing
}

// recorder is the state of Record.
type recorder struct {
	*History
	Member
	queue    chan []byte
	encoder  encoder
	observer observer
	schedule schedule
	tally    tally
	started  time.Time
	ticked   time.Time
	wall     time.Time          // of ticked, by History.now
	lasting  []findings.Finding // at the last look
	stored   []event.Event      // of the previous minute, because a look returns some of them again
	usual    float64            // see callLevel
	silences int                // consecutive looks at which a connected member has not responded

	open openMinute
}

// openMinute is the minute in progress.
type openMinute struct {
	at       time.Time // by the wall clock
	began    time.Time // by the monotonic clock
	kept     *look     // nil before the first look
	level    condition.Level
	findings []findings.Finding
	slowest  []tracing.Record
	events   []event.Event
}

// Record adds minutes to the history until ctx ends. Call it once. A defect in it ends the recording, not the member.
func (h *History) Record(ctx context.Context, m Member) {
	defer func() {
		if v := recover(); v != nil {
			h.log.Error("the incident history has stopped after a panic", zap.Any("error", v), zap.Stack("stack"))
		}
	}()
	now := time.Now()
	r := &recorder{History: h, Member: m, queue: make(chan []byte, queuedMax), started: now, ticked: now, wall: h.now()}
	r.open = openMinute{at: r.wall.Truncate(time.Minute), began: now}
	h.mu.Lock()
	h.events = m.Events
	h.mu.Unlock()
	written := make(chan struct{})
	go func() {
		defer close(written)
		h.write(r.queue)
	}()
	defer func() {
		close(r.queue)
		select {
		case <-written:
		case <-time.After(stopWait):
		}
	}()
	tick := periodic.NewTicker(time.Second)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case <-tick.C:
			r.tick(ctx)
		case <-ctx.Done():
		}
	}
	if !r.joining() {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopWait)
		defer cancel()
		r.count(r.Page.Look(last, r.window()), false)
		r.finish()
	}
}

// joining reports whether the member still waits for its first data. Until then, it knows no cluster to describe.
func (r *recorder) joining() bool { return r.tally.processes == nil && len(r.peers.Members()) == 0 }

// write stores frames until the queue is closed. It logs only the first of a series of failures.
func (h *History) write(queue <-chan []byte) {
	failing := false
	for encoded := range queue {
		err := h.store(encoded)
		if err != nil && !failing {
			h.log.Warn("cannot store the incident history", zap.Error(err))
		}
		failing = err != nil
	}
}

func (r *recorder) tick(ctx context.Context) {
	now, wall, standing := time.Now(), r.now(), r.Standing()
	passed, up := now.Sub(r.ticked), now.Sub(r.started)
	if step := wall.Sub(r.wall) - passed; step.Abs() >= stepMin {
		direction := map[bool]string{true: "forward", false: "back"}[step > 0]
		r.Events.Add(event.New(event.Clock, "The clock of {member} was set %s by %s.", direction, text.Duration(step.Abs())))
	}
	r.ticked, r.wall = now, wall
	symptoms := r.Page.Symptoms()
	events := r.observer.observe(standing, passed > pausedAbove)
	for _, e := range events {
		r.Events.Add(e)
	}
	if standing.Leader == 0 || len(events) > 0 {
		symptoms |= statuspage.NoLeader
	}
	if standing.LostPeers > 0 {
		symptoms |= statuspage.LostPeer
	}
	if r.joining() {
		r.started, r.open.at = now, wall.Truncate(time.Minute)
		return
	}
	starting := up < startGrace && (standing.Leader == 0 || standing.LostPeers > 0 || standing.Members == nil)
	ends := !wall.Truncate(time.Minute).Equal(r.open.at)
	if starting || !r.schedule.due(up, symptoms) && !ends && r.tally.processes != nil && r.silences != 1 {
		return
	}
	report := r.Page.Look(ctx, r.window())
	if ctx.Err() != nil {
		return
	}
	judged := r.confirmed(report.Cluster)
	r.count(report, judged)
	if ends {
		r.finish()
		r.tally.next(report)
		r.open = openMinute{at: wall.Truncate(time.Minute), began: now}
		if c := report.Cluster; judged && findingLevel(c.Findings) == condition.Bad { // it may end before the next look
			r.open.kept = &look{cluster: c, keyed: r.Page.AdviceWithKeys(report), harm: -1}
			r.open.level, r.open.findings = condition.Bad, c.Findings
		}
	}
	r.publish()
}

// confirmed reports whether a look can be believed. A request can fail because this member was paused, so the silence
// of a connected member counts only at the second look, which follows at once.
func (r *recorder) confirmed(c *statuspage.Cluster) bool {
	r.silences++
	if !slices.ContainsFunc(c.Members, func(m statuspage.Member) bool {
		return m.Failure == "" && (m.Reach == statuspage.Late || m.Reach == statuspage.Silent)
	}) {
		r.silences = 0
	}
	return r.silences != 1
}

// window returns the time that the open minute has lasted.
func (r *recorder) window() time.Duration { return max(time.Since(r.open.began), time.Second) }

// count adds a look to the open minute. Unless it is judged, its findings are ignored: the last look of a member would
// report the others that stop with it.
func (r *recorder) count(report statuspage.Report, judged bool) {
	o, c := &r.open, report.Cluster
	r.tally.add(report, r.window().Seconds())
	for _, m := range c.Members {
		if t := report.Tuning[m.ID]; t != nil && t.Interval != nil {
			o.slowest = statuspage.Slowest(append(o.slowest, t.Interval.Slowest...))
			r.addEvents(cmp.Or(m.Name, m.ID), t.Interval.Events)
		}
	}
	record, timed := r.tally.calls()
	l := &look{cluster: c, keyed: r.Page.AdviceWithKeys(report)}
	o.level = graver(o.level, callLevel(record, timed, *c.Advice, r.usual))
	l.harm = record.Total(calls.Slow).Seconds + record.Total(calls.Failed).Count + record.Total(calls.Refused).Count
	if judged {
		o.level = graver(o.level, findingLevel(c.Findings))
		o.findings = addFindings(o.findings, c.Findings)
		r.noteFindings(slices.Concat(c.Findings, c.Notices))
	}
	if o.kept == nil || (judged || findingLevel(c.Findings) == "") && l.explainsMore(o.kept) {
		o.kept = l
	}
}

// addEvents adds those of a member that are new.
func (r *recorder) addEvents(member string, events []event.Event) {
	for _, e := range events {
		e = named(e, member)
		same := func(other event.Event) bool { return identity(other) == identity(e) }
		stored := func(other event.Event) bool { return same(other) && other.Covers(e) }
		early := e.Count > 0 && !e.At.Before(r.open.at.Add(time.Minute)) // the next minute would store it again
		if i := slices.IndexFunc(r.open.events, same); i >= 0 {
			r.open.events[i] = r.open.events[i].Merge(e)
		} else if !early && !slices.ContainsFunc(r.stored, stored) {
			r.open.events = append(r.open.events, e)
		}
	}
	r.open.events = event.Limit(r.open.events, eventsMax)
}

// noteFindings makes an event of each finding that the previous look did not have, except for passing delays.
func (r *recorder) noteFindings(found []findings.Finding) {
	for _, f := range found {
		known := slices.ContainsFunc(r.lasting, func(old findings.Finding) bool { return sameFinding(f, old) })
		if !known && (f.Kind != condition.Slow || f.Level == condition.Bad) {
			e := event.New(event.Finding, "%s", advice.FirstSentence(f.Text)).
				Keyed("%s %s %d", f.Kind, f.Member, r.open.at.Unix()/60)
			if f.Kind == condition.Notice { // it has its own date, and outlasts restarts
				e.Key = e.Text
			}
			r.addEvents("", []event.Event{e})
		}
	}
	r.lasting = found
}

// encode returns the frame of the open minute, which must have a look.
func (r *recorder) encode() []byte {
	o, c := &r.open, r.open.kept.cluster
	m := Minute{
		Point: Point{At: o.at.UTC(), Rank: 2 * o.kept.rank(), Judged: int(c.At.Sub(o.at).Seconds())},
		Detail: Detail{
			SeenBy: cmp.Or(c.Members[0].Name, c.Self), JudgedAt: c.At.UTC().Truncate(time.Second), Advice: *c.Advice,
			Findings: addFindings(o.findings, nil), Slowest: o.slowest,
		},
	}
	if m.Advice.Ended == 0 {
		m.Rank++
	}
	round(&m.Advice.Seconds, &m.Advice.Ended)
	if !reflect.DeepEqual(o.kept.keyed, *c.Advice) {
		m.KeyedAdvice = &o.kept.keyed
	}
	r.tally.fill(&m, c)
	m.Trouble = o.kept.trouble(o.level, m.Top)
	encoded, err := r.encoder.encode(summary{m.Point, o.events}, m.Detail)
	if err != nil {
		r.log.Warn("cannot encode a minute of the incident history", zap.Error(err))
	}
	return encoded
}

// publish shows the open minute to queries.
func (r *recorder) publish() {
	var encoded []byte
	if r.open.kept != nil {
		encoded = r.encode()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current = encoded
}

// finish queues the open minute for the disk. If that is stalled, the minute is lost.
func (r *recorder) finish() {
	encoded := r.encode()
	r.mu.Lock()
	r.previous, r.current = encoded, nil
	r.mu.Unlock()
	select {
	case r.queue <- encoded:
	default:
	}
	r.stored = r.open.events
	const callsMin, weight = 50, 0.02
	if _, timed := r.tally.calls(); timed.Count >= callsMin {
		mean := timed.Seconds / timed.Count
		r.usual = cmp.Or(r.usual, mean)*(1-weight) + mean*weight
	}
}
