package incidents

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"sluice/internal/event"
	"sluice/internal/text"
	"sluice/server/access/privilege/hide"
	"sluice/server/features/diagnosis/statuspage"
)

const (
	// SinceMax bounds how far a query reaches back.
	SinceMax = 31 * 24 * time.Hour
	// responseBytesMax bounds the summaries that a member returns. It drops the oldest.
	responseBytesMax = 7 << 20
)

// History is a member's incident history. It serves queries over HTTP, and checks no permission.
type History struct {
	// Fixed at New.
	dir     directory
	peers   statuspage.Peers
	log     *zap.Logger
	now     func() time.Time // without a monotonic reading, so that a step of the clock shows
	store   func(encoded []byte) error
	reading chan struct{} // admits one scan, so that a stalled disk holds one goroutine

	mu                sync.Mutex // guards below: Record writes, queries read
	previous, current []byte     // the frames of the last minute, which may not be on the disk yet, and of the open one
	events            *event.Log // nil before Record
}

// New returns the history in a directory, which need not exist. It does not touch the disk.
func New(dir string, peers statuspage.Peers, log *zap.Logger) *History {
	return &History{
		dir: directory(dir), peers: peers, log: log, now: func() time.Time { return time.Now().Round(0) },
		store: directory(dir).append, reading: make(chan struct{}, 1),
	}
}

// query selects the minutes that begin in an interval, including its ends. Its JSON keys are a peer protocol.
type query struct {
	From   time.Time `json:"from"`
	To     time.Time `json:"to"`
	Detail bool      `json:"detail,omitempty"` // the result has Minutes, and not summaries
}

// local returns this member's result as a JSON array.
func (h *History) local(ctx context.Context, q query) ([]byte, error) {
	select {
	case h.reading <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	var items [][]byte
	done := make(chan error, 1)
	go func() {
		defer func() { <-h.reading }()
		var err error
		items, err = h.read(q)
		done <- err
	}()
	select {
	case err := <-done:
		return slices.Concat([]byte("["), bytes.Join(items, []byte(",")), []byte("]")), err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (h *History) read(q query) (items [][]byte, err error) {
	size := 0
	add := func(f frame) {
		if f.at.Before(q.From) || f.at.After(q.To) {
			return
		}
		item := slices.Clone(f.summary)
		if q.Detail {
			m, err := f.decode()
			if err != nil {
				return
			}
			item, _ = json.Marshal(m) // it was just decoded
		}
		items, size = append(items, item), size+len(item)
		for size > responseBytesMax {
			items, size = items[1:], size-len(items[0])
		}
	}
	h.mu.Lock()
	recent, events := slices.Concat(h.previous, h.current), h.events
	h.mu.Unlock()
	if err := h.dir.scan(q.From, add); err != nil && len(recent) == 0 {
		return nil, err
	}
	eachFrame(recent, add)
	if events != nil && !q.Detail {
		items = append(items, h.latestEvents(events))
	}
	return items, nil
}

// latestEvents returns a summary without a minute, which has the events that no look may have collected yet.
func (h *History) latestEvents(log *event.Log) []byte {
	var s summary
	for _, e := range log.Recent(2 * time.Minute) {
		s.Events = append(s.Events, named(e, h.name()))
	}
	item, _ := json.Marshal(s) // times and texts
	return item
}

// name returns that of this member.
func (h *History) name() string {
	for _, m := range h.peers.Members() {
		if m.ID == h.peers.Self && m.Name != "" {
			return m.Name
		}
	}
	return text.Hex(h.peers.Self)
}

// named returns a member's event as it is stored.
func named(e event.Event, member string) event.Event {
	e.At = e.At.UTC().Truncate(time.Millisecond)
	return e.On(member)
}

// ServePeer sends this member's part of a query's result to another member.
func (h *History) ServePeer(w http.ResponseWriter, r *http.Request) {
	var q query
	var result []byte
	err := json.NewDecoder(r.Body).Decode(&q)
	if err == nil {
		result, err = h.local(r.Context(), q)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	_, _ = w.Write(result) // fails only if the peer has left
}

// askAll returns the results of all members, and the names of those that gave none.
func askAll[T summary | Minute](ctx context.Context, h *History, q query) (items []T, missing []string) {
	request, _ := json.Marshal(q) // times and a bool
	results, missing := statuspage.AskAll(ctx, h.peers, request, func(ctx context.Context) (own []T, err error) {
		result, err := h.local(ctx, q)
		if err == nil {
			err = json.Unmarshal(result, &own)
		}
		return own, err
	})
	return slices.Concat(results...), missing
}

// Since returns the history from a time until now.
func (h *History) Since(ctx context.Context, from time.Time) *Timeline {
	q := query{From: from.Truncate(time.Minute), To: h.now()}
	summaries, missing := askAll[summary](ctx, h, query{From: q.From.Add(-plannedMax), To: q.To})
	t := newTimeline(q, summaries, hide.Keys(ctx))
	t.Missing = missing
	return t
}

// At returns the minute that contains a time.
func (h *History) At(ctx context.Context, at time.Time) (*Minute, error) {
	at = at.Truncate(time.Minute)
	var summaries []summary
	var around sync.WaitGroup
	around.Go(func() {
		summaries, _ = askAll[summary](ctx, h, query{From: at.Add(-plannedMax), To: at.Add(plannedMax)})
	})
	views, missing := askAll[Minute](ctx, h, query{From: at, To: at, Detail: true})
	around.Wait()
	if len(views) > 0 {
		m := mergeDetails(views, summaries)
		m.Events = newTimeline(query{From: at, To: at.Add(time.Minute - stepMin)}, summaries, hide.Keys(ctx)).Events
		return new(m.forReader(hide.Keys(ctx))), nil
	}
	reason := "no member has a record of it"
	if at.Add(time.Minute).After(h.now()) {
		reason = "it has not ended yet"
	} else if missing != nil {
		reason += ", and " + text.List(missing) + " gave no history"
	}
	return nil, fmt.Errorf("the minute of %s is not in the history: %s", at.UTC().Format(time.RFC3339), reason)
}

// ServeHTTP responds with a Timeline for the parameter since, which is a duration, or with a Minute for at, which is a
// time in RFC 3339.
func (h *History) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	out, values := json.NewEncoder(w), r.URL.Query() // it fails only if the caller has left
	refuse := func(code int, err error) {
		w.WriteHeader(code)
		_ = out.Encode(map[string]string{"error": err.Error()})
	}
	since, errSince := time.ParseDuration(values.Get("since"))
	at, errAt := time.Parse(time.RFC3339, values.Get("at"))
	switch {
	case errAt == nil && !values.Has("since"):
		m, err := h.At(r.Context(), at)
		if err != nil {
			refuse(http.StatusGone, err)
			return
		}
		_ = out.Encode(m)
	case errSince == nil && since > 0 && since <= SinceMax && !values.Has("at"):
		_ = out.Encode(h.Since(r.Context(), h.now().Add(-since)))
	default:
		refuse(http.StatusBadRequest, errors.New("want since=DURATION, of up to 744h, or at=TIME, in RFC 3339"))
	}
}
