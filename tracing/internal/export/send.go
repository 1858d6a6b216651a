package export

import (
	"context"
	"time"

	"go.uber.org/zap"
)

const (
	// backoffMin and backoffMax bound the pause after a failed export, which doubles each time.
	backoffMin, backoffMax = time.Second, 30 * time.Second
	// requestedDelayMax bounds the pause that a collector can ask for.
	requestedDelayMax = 5 * time.Minute
	// logInterval is the least time between two log lines about the same outage.
	logInterval = time.Minute
)

// Result is the outcome of one export. The zero value is a success.
type Result struct {
	Failed   bool
	Rejected int64         // spans, if the collector accepted the others
	Delay    time.Duration // the pause that the collector asked for
	Message  string        // an error or a warning, without secrets
}

// attempt is a finished export.
type attempt struct {
	Result
	batch   *batch
	retries int // sender.retries when it began
}

// sender is the state of Run.
type sender struct {
	*Queue
	inFlight int
	backoff  <-chan time.Time // nil unless a pause is in progress

	// Since the last successful export.
	failures, spansLost int
	retries             int // exports that were in flight together count as one
	loggedFailure       time.Time

	loggedWarning time.Time
}

// Run sends batches. It returns mailbox.ErrClosed once a closed queue is empty, or the error of ctx.
func (q *Queue) Run(ctx context.Context) (err error) {
	s := sender{Queue: q}
	finished, closing := make(chan attempt), q.closing
	for err == nil {
		var ready <-chan struct{}
		if s.hasRoom() && (s.backoff == nil || closing == nil) {
			ready = q.batches.Receiver().Ready()
		}
		select {
		case <-ready:
			err = s.start(ctx, finished)
		case a := <-finished:
			s.finish(a)
		case <-s.backoff:
			s.backoff = nil
		case <-closing:
			closing = nil
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	for s.inFlight > 0 {
		s.finish(<-finished)
	}
	return err
}

// hasRoom reports whether another export may start. A failing collector gets one at a time.
func (s *sender) hasRoom() bool {
	return s.inFlight == 0 || s.failures == 0 && s.inFlight < s.cfg.InFlightMax
}

func (s *sender) start(ctx context.Context, finished chan<- attempt) error {
	b, err := s.take()
	if b == nil {
		return err
	}
	s.inFlight++
	retries := s.retries
	go func() { finished <- attempt{s.cfg.Upload(ctx, s.envelope.wrap(b)), b, retries} }()
	return nil
}

func (s *sender) finish(a attempt) {
	s.inFlight--
	if a.Failed {
		s.failed(a)
		return
	}
	rejected := int(min(max(a.Rejected, 0), int64(a.batch.spans)))
	if a.Message != "" && time.Since(s.loggedWarning) >= logInterval {
		s.loggedWarning = time.Now()
		s.cfg.Logger.Warn("collector accepted traces with a warning", zap.String("error", a.Message),
			zap.Int("spans-lost", rejected))
	}
	if s.failures > 0 {
		s.cfg.Logger.Info("traces are exported again", zap.Int("spans-lost", s.spansLost))
	}
	s.failures, s.spansLost, s.retries, s.loggedFailure = 0, 0, 0, time.Time{}
	s.release(a.batch, rejected)
}

func (s *sender) failed(a attempt) {
	s.failures++
	s.spansLost += a.batch.spans
	s.cfg.Metrics.ExportFailures.Inc()
	if time.Since(s.loggedFailure) >= logInterval {
		s.loggedFailure = time.Now()
		s.cfg.Logger.Warn("export of traces failed", zap.String("error", a.Message), zap.Int("failures", s.failures),
			zap.Int("spans-lost", s.spansLost))
	}
	if s.backoff == nil || a.Delay > 0 {
		s.backoff = time.After(max(min(backoffMin<<min(a.retries, 10), backoffMax), min(a.Delay, requestedDelayMax)))
	}
	s.retries = a.retries + 1
	s.release(a.batch, a.batch.spans)
}
