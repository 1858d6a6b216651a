package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"sluice/mailbox"
)

// sluicePath is below where Sluice members call each other. etcd knows no such path.
const sluicePath = "/sluice/"

// callBytesMax bounds the body of a call and that of its answer.
const callBytesMax = 8 << 20

var (
	// ErrUnknown is returned for a member that the Transport does not know.
	ErrUnknown = errors.New("peer: unknown member")
	// ErrNotSluice is returned for a member that has not said that it is Sluice.
	ErrNotSluice = errors.New("peer: member does not run Sluice")
	// ErrCall is returned for an answer other than 200; its text holds status and body.
	ErrCall = errors.New("peer: call refused")
	// ErrNoHandler is the ErrCall for status 404, which a member returns for a call that it does not know.
	ErrNoHandler = fmt.Errorf("%w", ErrCall)
)

// Handle serves the calls of other Sluice members to /sluice/name. The cluster and member IDs of the request
// have been compared, its body is bounded to 8 MiB, and its context ends with the Transport. A second handler of one
// name replaces the first.
func (t *Transport) Handle(name string, h http.Handler) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.calls[name] = h
}

func (t *Transport) serveCall(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Etcd-Cluster-Id", hex(t.cfg.Cluster))
	if r.Header.Get(headerSluice) == "" {
		http.NotFound(w, r)
		return
	}
	if !t.compatible(w, r) || !t.addressed(w, r) {
		return
	}
	// A member under repair opens no streams, so only its calls show that it runs Sluice.
	if id, err := strconv.ParseUint(r.Header.Get("X-Server-From"), 16, 64); err == nil {
		if p := t.known.Load().find(id); p != nil {
			p.sluice.Store(true)
		}
	}
	name, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, sluicePath), "/")
	if name == callSnapshot {
		t.serveReceived(w, r)
		return
	}
	t.mu.Lock()
	h := t.calls[name]
	t.mu.Unlock()
	if h == nil {
		http.NotFound(w, r)
		return
	}
	ctx, done, ok := t.begin(r.Context())
	defer done()
	if !ok {
		http.Error(w, errStopped.Error(), http.StatusServiceUnavailable)
		return
	}
	r = r.WithContext(ctx)
	r.Body = http.MaxBytesReader(w, r.Body, callBytesMax)
	h.ServeHTTP(w, r)
}

// Call posts body to the handler that the Sluice member id has under name, and returns its answer. ErrUnknown,
// ErrNotSluice: nothing was sent. mailbox.ErrClosed: the Transport has ended.
func (t *Transport) Call(ctx context.Context, id uint64, name string, body []byte) ([]byte, error) {
	p := t.known.Load().find(id)
	if p == nil {
		return nil, ErrUnknown
	}
	if !p.sluice.Load() {
		return nil, ErrNotSluice
	}
	return p.call(ctx, name, body)
}

func (p *peer) call(ctx context.Context, name string, body []byte) ([]byte, error) {
	t := p.t
	ctx, done, ok := t.begin(ctx)
	defer done()
	if !ok {
		return nil, mailbox.ErrClosed
	}
	r, at, err := p.request(ctx, http.MethodPost, sluicePath+name)
	if err != nil {
		return nil, err
	}
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	resp, err := p.roundTrip(r, at)
	if err != nil {
		if !errors.Is(ctx.Err(), context.Canceled) { // that the caller has left says nothing of the URL
			p.missed(at)
		}
		return nil, err
	}
	defer resp.Body.Close()
	answer, err := readAll(resp.Body, callBytesMax)
	if err != nil {
		return nil, fmt.Errorf("read response to %s: %w", name, err)
	}
	if resp.StatusCode != http.StatusOK {
		refusal := ErrCall
		if resp.StatusCode == http.StatusNotFound {
			refusal = ErrNoHandler
		}
		return nil, fmt.Errorf("%w: %s: %s", refusal, resp.Status, bytes.TrimSpace(answer[:min(len(answer), 1024)]))
	}
	return answer, nil
}
