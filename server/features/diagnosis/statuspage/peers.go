package statuspage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"sluice/internal/iolock"
	"sluice/server/report"
)

const (
	// askMax is how long another member may take to tell its figures.
	askMax = 600 * time.Millisecond
	// reportAskMax is the same for sluice tune, which must reach an overloaded member too.
	reportAskMax = 3 * time.Second
	// freshMax is how old the answers of others may be for who asks next.
	freshMax = 250 * time.Millisecond
	// lateMax is the age from which old figures of a member that does not answer stand for nothing any more.
	lateMax = 30 * time.Second
	// answerBytesMax bounds the figures of another member.
	answerBytesMax = 1 << 20
)

// ServePeer answers another member with this one's figures.
func (p *Pipeline) ServePeer(w http.ResponseWriter, r *http.Request) {
	var q Question
	_ = json.NewDecoder(r.Body).Decode(&q) // without one, the defaults apply
	if q.Stop != nil {
		p.cfg.Events.Add(*q.Stop)
	}
	latest := p.ring.Latest()
	writeJSON(w, peerResponse{*p.figures(latest, false), p.tuning(q, latest)})
}

// peers holds the other members' newest responses.
type peers struct {
	timeout time.Duration // of a round of requests
	ageMax  time.Duration // up to which a round's responses are reused

	mu    iolock.Mutex // guards below; held during a round, so that concurrent callers share it
	heard map[uint64]*answer
	asked time.Time
}

// peerResponse is what ServePeer sends.
type peerResponse struct {
	report.Figures
	Tuning *report.Tuning `json:"tuning,omitempty"`
}

// answer is the newest figures of another member.
type answer struct {
	figures *peerResponse // nil before the first answer
	at      time.Time
	failed  error // of the last question; nil for an answer
}

// told fills in what is known of another member, and returns its Tuning if that is current.
func (p *Pipeline) told(id uint64, m *report.Member, others *peers) *report.Tuning {
	others.mu.Lock()
	defer others.mu.Unlock()
	a := others.heard[id]
	if a == nil { // it became a member after the others were asked
		m.Reach, m.Why = report.Silent, "not asked yet"
		return nil
	}
	age := p.cfg.Now().Sub(a.at)
	switch {
	case errors.Is(a.failed, ErrForeign) && m.Failure == "":
		m.Reach, m.Why = report.Foreign, "not a Sluice member"
	case a.failed == nil:
		m.Reach, m.Figures, m.Age = report.Live, &a.figures.Figures, age.Milliseconds()
		return a.figures.Tuning
	case a.figures != nil && age < lateMax:
		m.Reach, m.Why, m.Figures, m.Age = report.Late, reason(m, a.failed), &a.figures.Figures, age.Milliseconds()
	default:
		m.Reach, m.Why = report.Silent, reason(m, a.failed)
	}
	return nil
}

// reason says in a few words why a request to the member has failed with err.
func reason(m *report.Member, err error) string {
	switch {
	case m.Failure != "":
		return m.Failure
	case errors.Is(err, context.DeadlineExceeded):
		return "no answer"
	}
	return "not reachable"
}

// ask asks all others at once, unless that was just done.
func (p *Pipeline) ask(ctx context.Context, known []Known, others *peers, request Question) {
	others.mu.Lock()
	defer others.mu.Unlock()
	if p.cfg.Now().Sub(others.asked) < others.ageMax {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, others.timeout)
	defer cancel()
	heard := make(map[uint64]*answer, len(known))
	var asking sync.WaitGroup
	for _, k := range known {
		if k.ID == p.cfg.Self {
			continue
		}
		a := others.heard[k.ID]
		if a == nil {
			a = &answer{}
		}
		heard[k.ID] = a
		asking.Go(func() { a.take(p.askOne(ctx, k.ID, request)) })
	}
	asking.Wait()
	others.heard, others.asked = heard, p.cfg.Now()
	for _, a := range heard {
		if a.failed == nil {
			a.at = others.asked
		}
	}
}

func (a *answer) take(f *peerResponse, err error) {
	a.failed = err
	if err == nil {
		a.figures = f
	}
}

func (p *Pipeline) askOne(ctx context.Context, id uint64, request Question) (*peerResponse, error) {
	body, _ := json.Marshal(request) // plain values
	body, err := p.cfg.Ask(ctx, id, body)
	if err != nil {
		return nil, err
	}
	if len(body) > answerBytesMax {
		return nil, fmt.Errorf("statistics of member %x are too large: %d bytes", id, len(body))
	}
	f := &peerResponse{}
	if err := json.Unmarshal(body, f); err != nil {
		return nil, fmt.Errorf("decode the statistics of member %x: %w", id, err)
	}
	return f, nil
}
