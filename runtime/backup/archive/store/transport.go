package store

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	// resendTimeoutMin is how long a request may make no progress before it is also sent on a new connection.
	resendTimeoutMin = 2 * time.Second
	// stallTimeout is how long a request may make no progress before it fails.
	stallTimeout = 30 * time.Second
	// drainBytesPerSecondMin is the slowest link for which an upload waits after buffers have taken its bytes.
	drainBytesPerSecondMin = 32 << 10
	// smallBytesMax is the largest body of a small request. A large one is sent at most twice, a small one three times.
	smallBytesMax = 64 << 10
)

var errStalled = fmt.Errorf("the store made no progress for %v", stallTimeout)

// transport sends idempotent requests without a deadline, and returns complete responses. A response that is cut off
// is therefore a failed request, which minio-go repeats.
//
// A request that makes no progress is sent again while the earlier attempt continues, and the first result counts. So
// a lost request costs seconds, and a slow one is never started over. The wait before a further attempt follows the
// longest pause of the previous request, so that a store that is always slow does not get everything twice.
type transport struct {
	connections            *http.Transport
	smallPause, largePause atomic.Int64 // nanoseconds; written and read by every RoundTrip
}

// operation lets the transport report to the Store method whose context carries it.
type operation struct {
	abort    context.CancelCauseFunc // ends minio-go's retries
	response atomic.Pointer[[]byte]  // the latest body
}

type operationKey struct{}

// RoundTrip does not use the request's body after it has returned.
func (t *transport) RoundTrip(request *http.Request) (*http.Response, error) {
	var body []byte
	if request.Body != nil {
		defer func() { _ = request.Body.Close() }() // it is in memory
		var err error
		if body, err = readObject(request.Body, request.ContentLength); err != nil {
			return nil, err
		}
	}
	pause, attemptsMax := &t.smallPause, 3
	if len(body) > smallBytesMax {
		pause, attemptsMax = &t.largePause, 2
	}
	ctx, cancel := context.WithCancel(request.Context())
	defer cancel()
	e := exchange{
		connections: t.connections, request: request.WithContext(ctx), body: body,
		resendTimeout: max(resendTimeoutMin, time.Duration(pause.Load())*3/2), ended: make(chan *attempt, attemptsMax),
	}
	first, err := e.run()
	op, _ := ctx.Value(operationKey{}).(*operation)
	if err != nil {
		pause.Store(0)
		if op != nil && (err == errStalled || Permanent(err)) {
			op.abort(err)
		}
		return nil, err
	}
	pause.Store(int64(first.longestPause()))
	if op != nil {
		op.response.Store(&first.body)
	}
	first.response.Body, first.response.Request = io.NopCloser(bytes.NewReader(first.body)), request
	return first.response, nil
}

// exchange is one request with its attempts.
type exchange struct {
	connections   *http.Transport
	request       *http.Request
	body          []byte
	resendTimeout time.Duration
	attempts      []*attempt
	ended         chan *attempt // has room for every attempt
}

// run returns the attempt that ends first, or its error.
func (e *exchange) run() (*attempt, error) {
	e.start()
	for {
		again, giveUp := e.deadlines()
		if !time.Now().Before(giveUp) {
			return nil, errStalled
		}
		if !time.Now().Before(again) {
			e.connections.CloseIdleConnections() // they may be as dead as the one in use
			e.resendTimeout *= 2
			e.start()
			continue
		}
		select {
		case first := <-e.ended:
			if first.err == nil {
				e.finishUploads(first)
			}
			return first, first.err
		case <-time.After(min(time.Until(again), time.Until(giveUp))):
		}
	}
}

func (e *exchange) start() {
	a := newAttempt()
	e.attempts = append(e.attempts, a)
	go func() {
		a.err = a.send(e.connections, e.request, e.body)
		e.ended <- a
	}()
}

// deadlines returns when to start another attempt and when to fail, unless there is progress before.
func (e *exchange) deadlines() (again, giveUp time.Time) {
	var latest time.Time
	var sentBytes int64
	for _, a := range e.attempts {
		at, sent := a.progress()
		latest, sentBytes = later(latest, at), sentBytes+sent
	}
	drained := e.attempts[0].began.Add(time.Duration(sentBytes) * time.Second / drainBytesPerSecondMin)
	giveUp = later(latest.Add(stallTimeout), drained)
	if len(e.attempts) == cap(e.ended) {
		return giveUp, giveUp
	}
	return latest.Add(e.resendTimeout), giveUp
}

// finishUploads waits for the other attempts while they make progress. A server that writes objects in place would
// damage the stored object if one of them broke off.
func (e *exchange) finishUploads(first *attempt) {
	for _, a := range e.attempts {
		if a != first && len(e.body) > 0 {
			a.awaitWhileActive(resendTimeoutMin)
		}
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
