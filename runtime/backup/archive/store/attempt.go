package store

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"
)

// attempt is one transmission of a request, with a record of its progress.
type attempt struct {
	began time.Time
	done  chan struct{} // closed by send

	// The result, valid once the attempt has ended.
	response *http.Response
	body     []byte
	err      error

	mu        sync.Mutex // guards the fields below, which net/http's goroutines write and the exchange reads
	movedAt   time.Time
	pauseMax  time.Duration
	sentBytes int64
}

func newAttempt() *attempt {
	now := time.Now()
	return &attempt{began: now, movedAt: now, done: make(chan struct{})}
}

// send transmits the request with that body, and reads the whole response.
func (a *attempt) send(connections http.RoundTripper, request *http.Request, body []byte) (err error) {
	defer close(a.done)
	request = request.Clone(request.Context())
	request.Body, request.GetBody = nil, nil
	if len(body) > 0 {
		request.Body = io.NopCloser(observedReader{bytes.NewReader(body), a.moved})
	}
	if a.response, err = connections.RoundTrip(request); err != nil {
		return err
	}
	stream := a.response.Body
	defer func() { _ = stream.Close() }() // it was only read
	a.moved(0)
	if request.Method == http.MethodHead {
		return nil
	}
	received := observedReader{stream, func(int) { a.moved(0) }}
	if a.body, err = readObject(received, a.response.ContentLength); err != nil {
		return fmt.Errorf("read the response: %w", err)
	}
	return nil
}

// moved records progress in either direction.
func (a *attempt) moved(sentBytes int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	a.pauseMax = max(a.pauseMax, now.Sub(a.movedAt))
	a.movedAt = now
	a.sentBytes += int64(sentBytes)
}

func (a *attempt) progress() (at time.Time, sentBytes int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.movedAt, a.sentBytes
}

func (a *attempt) longestPause() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.pauseMax
}

// awaitWhileActive returns when the attempt has ended, or has made no progress for that long.
func (a *attempt) awaitWhileActive(pause time.Duration) {
	for at, _ := a.progress(); time.Since(at) < pause; at, _ = a.progress() {
		select {
		case <-a.done:
			return
		case <-time.After(pause - time.Since(at)):
		}
	}
}

// observedReader reports the size of each read that returns data.
type observedReader struct {
	reader  io.Reader
	observe func(bytes int)
}

func (r observedReader) Read(p []byte) (int, error) {
	n, err := r.reader.Read(p)
	if n > 0 {
		r.observe(n)
	}
	return n, err
}
