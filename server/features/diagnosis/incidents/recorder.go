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
	"sluice/server/features/diagnosis/rules"
	"sluice/server/features/diagnosis/statuspage"
	"sluice/server/report"
	"sluice/server/report/counters"
	"sluice/tracing/metrics"
)

const (
	// grace is how long a member may lack its peers and a leader after its start or a pause, before that is trouble.
	grace = 5 * time.Second
	// pausedAbove is the delay of a tick, or of the end of a look, from which the member was not running.
	pausedAbove = time.Second
	// lookMax is how long a look waits for the other members.
	lookMax = 3 * time.Second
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
	Look(context.Context, statuspage.Question) report.Report
	Advice(report.Report) report.Advice
}

// Member is what Record observes.
type Member struct {
	Page     Page
	Events   *event.Log // which Page reads
	Standing func() Standing
	// Stop returns the event of the member's stop. Record calls it when its context has ended.
	Stop func() event.Event
}

// recorder is the state of Record.
type recorder struct {
	*History
	Member
	queue     chan []byte
	encoder   encoder
	observer  observer
	schedule  schedule
	started   time.Time
	ticked    time.Time             // the start of the last tick
	wall      time.Time             // of ticked, by History.now
	active    time.Time             // when the member was last known to run
	woke      time.Time             // when its last pause ended
	looked    bool                  // at least once
	lookAgain bool                  // at the next tick
	lasting   []condition.Condition // at the last look
	stored    []event.Event         // of the previous minute, because a look returns some of them again
	usual     float64               // see rules.Harms
	silences  int                   // consecutive looks at which a connected member has not responded

	open openMinute
}

// Record adds minutes to the history until ctx ends. Call it once. A defect in it ends the recording, not the member.
func (h *History) Record(ctx context.Context, m Member) {
	defer func() {
		if v := recover(); v != nil {
			h.log.Error("the incident history has stopped after a panic", zap.Any("error", v), zap.Stack("stack"))
		}
	}()
	now := time.Now()
	r := &recorder{History: h, Member: m, queue: make(chan []byte, queuedMax), started: now, ticked: now, active: now}
	r.wall = h.now()
	r.begin(time.Minute)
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
	stop := m.Stop()
	m.Events.Add(stop)
	if !r.joining() {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopWait)
		defer cancel()
		r.look(last, statuspage.Question{Began: r.window(), Stop: new(named(stop, r.name()))}, false)
		r.finish()
	}
}

// joining reports whether the member still waits for its first data. Until then, it knows no cluster to describe.
func (r *recorder) joining() bool { return !r.looked && len(r.peers.Members()) == 0 }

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

// begin opens the minute of the last tick. It reaches back to its start, but at most by some time.
func (r *recorder) begin(reach time.Duration) {
	at := r.wall.Truncate(time.Minute)
	r.open = openMinute{at: at, began: r.ticked.Add(-min(r.wall.Sub(at), reach))}
}

// notePause notices that the member has not run, if more than the expected time has passed since it last did.
func (r *recorder) notePause(expected time.Duration) {
	if time.Since(r.active) > expected+pausedAbove {
		r.woke = time.Now()
	}
	r.active = time.Now()
}

func (r *recorder) tick(ctx context.Context) {
	r.notePause(time.Second)
	now, wall, standing := time.Now(), r.now(), r.Standing()
	passed, up := now.Sub(r.ticked), now.Sub(r.started)
	if step := wall.Sub(r.wall) - passed; step.Abs() >= stepMin {
		direction := map[bool]string{true: "forward", false: "back"}[step > 0]
		r.Events.Add(event.New(event.Clock, "The clock of {member} was set %s by %s.", direction, text.Duration(step.Abs())))
	}
	r.ticked, r.wall = now, wall
	symptoms := r.Page.Symptoms()
	events := r.observer.observe(standing, now.Sub(r.woke) < grace)
	for _, e := range events {
		r.Events.Add(e)
	}
	if standing.Leader == 0 || len(events) > 0 {
		symptoms |= statuspage.NoLeader
	}
	if standing.LostPeers > 0 {
		symptoms |= statuspage.LostPeer
	}
	if standing.Undelivered {
		symptoms |= statuspage.Undelivered
	}
	if r.joining() {
		r.started = now
		r.begin(0)
		return
	}
	starting := up < grace && (standing.Leader == 0 || standing.LostPeers > 0 || standing.Members == nil)
	ends := !wall.Truncate(time.Minute).Equal(r.open.at)
	if !ends && (starting || !r.schedule.due(up, symptoms) && r.looked && !r.lookAgain && r.silences != 1) {
		return
	}
	q := statuspage.Question{Began: r.window()}
	if ends {
		q.Ended = max(min(wall.Sub(r.open.at.Add(time.Minute)), passed), time.Nanosecond)
	}
	r.lookAgain = r.look(ctx, q, !starting) && ends // the new minute has that fault too
	if ends && ctx.Err() == nil {
		r.finish()
		r.begin(passed)
	}
	r.publish()
}

// confirmed reports whether a look can be believed. A request can fail because this member was paused, so the silence
// of a connected member counts only at the second look, which follows at once.
func (r *recorder) confirmed(c *report.Cluster) bool {
	r.silences++
	if !slices.ContainsFunc(c.Members, func(m report.Member) bool {
		return m.Failure == "" && (m.Reach == report.Late || m.Reach == report.Silent)
	}) {
		r.silences = 0
	}
	return r.silences != 1
}

// window returns the time that the open minute has lasted.
func (r *recorder) window() time.Duration { return max(time.Since(r.open.began), time.Nanosecond) }

// look adds a look to the open minute, and reports whether it has found a serious fault. The member is no witness of
// its peers while it starts or stops, or just after a pause: it would report its own absence as theirs.
func (r *recorder) look(ctx context.Context, q statuspage.Question, witness bool) bool {
	o, rep := &r.open, r.Page.Look(ctx, q)
	r.notePause(lookMax)
	r.looked = true
	c := rep.Cluster
	witness = r.confirmed(c) && witness && ctx.Err() == nil && time.Since(r.woke) >= grace
	o.addAccounts(rep, q.Ended > 0 && q.Began-q.Ended > time.Minute-time.Second)
	l := &look{cluster: c, keyed: r.Page.Advice(rep)}
	for _, m := range c.Members {
		if t := rep.Tuning[m.ID]; t != nil && t.Minute != nil {
			r.addEvents(m.Title(), t.Minute.Events)
		}
	}
	for _, a := range o.accounts {
		l.harm += a.Counters.Calls.Total(calls.Slow).Seconds + a.part().Failed
	}
	paused := func(id string) bool {
		t := rep.Tuning[id]
		return t != nil && t.Minute != nil && t.Minute.Counters.Paused.Mean() >= pausedAbove.Seconds()
	}
	found := slices.DeleteFunc(slices.Clone(rules.Witnessed(c)), func(f condition.Condition) bool {
		return f.Kind == condition.Link && (paused(f.Member) || paused(f.Peer)) // it is still reconnecting
	})
	if !witness {
		found = slices.DeleteFunc(found, func(f condition.Condition) bool {
			return f.Kind != condition.Alarm && (f.Member != c.Self || f.Kind == condition.Link)
		})
	}
	if !reflect.DeepEqual(found, c.Findings) { // the advice must not begin with a finding that was withdrawn
		c.Findings = found
		c.Advice, l.keyed = new(r.Page.Advice(rep.WithoutKeys())), r.Page.Advice(rep)
	}
	faults := rules.Faults(rep, found)
	o.addFaults(faults, found, r.now())
	o.addHarms(l, rules.Harms(rep, r.usual))
	if witness {
		r.noteFindings(slices.Concat(found, c.Notices))
	}
	o.keep(l)
	return slices.ContainsFunc(faults, func(t report.Trouble) bool { return t.Rank >= report.Leaderless })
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
func (r *recorder) noteFindings(found []condition.Condition) {
	for _, f := range found {
		known := slices.ContainsFunc(r.lasting, sameFinding(f))
		if !known && (f.Kind != condition.Slow || f.Level == condition.Bad) {
			e := event.New(event.Finding, "%s", report.FirstSentence(f.Text)).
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
func (r *recorder) encode() (encoded []byte, failed bool) {
	s, detail := r.open.describe()
	encoded, err := r.encoder.encode(s, detail)
	if err != nil {
		r.log.Warn("cannot encode a minute of the incident history", zap.Error(err))
	}
	return encoded, s.Failed > 0
}

// save queues a frame for the disk. If that is stalled, the frame is lost.
func (r *recorder) save(encoded []byte) {
	select {
	case r.queue <- encoded:
	default:
	}
}

// publish shows the open minute to queries. It also stores the minute once calls have failed, because a crash may
// follow.
func (r *recorder) publish() {
	var encoded []byte
	if r.open.kept != nil {
		var failed bool
		encoded, failed = r.encode()
		if failed && !r.open.saved {
			r.open.saved = true
			r.save(encoded)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current = encoded
}

// finish stores the open minute.
func (r *recorder) finish() {
	encoded, _ := r.encode()
	r.mu.Lock()
	r.previous, r.current = encoded, nil
	r.mu.Unlock()
	r.save(encoded)
	r.stored = r.open.events
	const weight = 0.02
	var timed metrics.Timing
	for _, a := range r.open.accounts {
		timed = timed.Add(a.Counters.Requests(), 1)
	}
	if timed.Count >= counters.RequestsMin {
		r.usual = cmp.Or(r.usual, timed.Mean())*(1-weight) + timed.Mean()*weight
	}
}
