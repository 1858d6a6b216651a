package watchsend

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap"

	"sluice/internal/calls"
	"sluice/internal/loads"
)

const (
	// gateResponse is the gate at which every response that is too large is counted.
	gateResponse = "answer-bytes"
	// loggedMax is how many reasons are remembered, so that clients can retry several revisions without new lines.
	loggedMax = 64
)

// loggedFailures holds the reasons that were logged last. Each names its revision.
type loggedFailures struct {
	mu      sync.Mutex
	reasons []string
}

// add reports whether reason is new.
func (l *loggedFailures) add(reason string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.Contains(l.reasons, reason) {
		return false
	}
	l.reasons = append(l.reasons[max(len(l.reasons)+1-loggedMax, 0):], reason)
	return true
}

// reportFailure records a response that cancels a watcher because a revision cannot be delivered. Such a response
// looks like a compaction, and etcd's Go client hides its reason.
func (s *Senders) reportFailure(h responseHead) {
	if !h.compacted || h.reason == "" {
		return
	}
	if strings.Contains(h.reason, "memory limit") {
		s.cfg.Metrics.Own.Refused.WithLabelValues(gateResponse).Inc()
	}
	if s.failures.add(h.reason) {
		s.cfg.Logger.Warn("cancelled a watcher as compacted", zap.String("reason", h.reason))
	}
}

// countRejection counts a cancellation that the client has not asked for.
func (w *Stream) countRejection(h responseHead) {
	switch {
	case h.compacted:
		w.s.cfg.Tracer.CountRejected(calls.Compacted)
	case h.reason != "":
		w.s.cfg.Tracer.CountRejected(cmp.Or(calls.ReasonOf(h.reason), calls.Invalid))
	default:
		return
	}
	w.s.cfg.Loads.Add(w.sourceOf(nil), loads.Load{Errors: 1}, 1)
}
