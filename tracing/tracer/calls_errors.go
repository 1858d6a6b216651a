package tracer

import (
	"cmp"
	"strings"

	"google.golang.org/grpc/codes"

	"sluice/internal/calls"
	"sluice/tracing"
)

// This file sorts the errors that clients get into the outcomes of package calls.

// CountUnserved counts an attempt that was rejected before it reached a handler.
func (t *Tracer) CountUnserved(reason calls.Reason) {
	if t != nil {
		t.calls.Unserved.Add(1)
		t.CountRejected(reason)
	}
}

// CountRejected counts a rejection that is sent as an ordinary response, such as that of a watcher.
func (t *Tracer) CountRejected(reason calls.Reason) {
	if t != nil {
		now := tracing.Clock()
		t.calls.Add(calls.Label{Outcome: calls.Rejected, Name: string(reason)}, now, now)
	}
}

func (t *Tracer) countError(trip *tracing.Trip, slow bool) {
	add := func(o calls.Outcome, name string) {
		t.calls.Add(calls.Label{Outcome: o, Name: name}, trip.Arrived, trip.Ended)
	}
	switch outcomeOf(trip, slow) {
	case calls.Failed:
		add(calls.Failed, codeName(trip.Code))
		if trip.Queued != 0 {
			add(calls.FailedWrite, codeName(trip.Code))
		}
	case calls.Refused:
		add(calls.Refused, codeName(trip.Code))
		add(calls.RefusedFor, string(cmp.Or(calls.ReasonOf(trip.Error), calls.Other)))
	default:
		if reason := rejectionOf(trip); reason != "" {
			add(calls.Rejected, string(reason))
		}
	}
}

// outcomeOf returns calls.Refused, calls.Failed, or "" for a success and for the client's own doing.
func outcomeOf(t *tracing.Trip, slow bool) calls.Outcome {
	code := codes.Code(t.Code)
	ofServer := strings.HasPrefix(t.Error, "etcdserver:")
	// The client's cancellation can arrive just before the deadline passes here. Not every client sends its deadline.
	timedOut := slow
	if t.Deadline != 0 {
		timedOut = 4*(t.Deadline-t.Ended) <= t.Ended-t.Arrived
	}
	switch {
	case code == codes.Canceled && isTimed(t) && timedOut: // how a client's timeout usually arrives
		return calls.Failed
	case !t.Failed(), t.Waits && (!ofServer || code != codes.Unavailable): // a step has its own outcome
		return ""
	case code == codes.ResourceExhausted, strings.HasSuffix(t.Error, "too many requests"):
		return calls.Refused
	case code == codes.Unknown && !slow && !timedOut: // such as "election: no leader"
		return ""
	}
	return calls.Failed
}

// rejectionOf returns the reason for an error that has no other outcome. It is empty if the client has stopped waiting.
func rejectionOf(t *tracing.Trip) calls.Reason {
	reason := calls.ReasonOf(t.Error)
	switch code := codes.Code(t.Code); {
	case t.Nested, code == codes.Canceled, strings.HasPrefix(t.Method, "/grpc.health."):
		return ""
	case t.Waits && tracing.ServerFault(t.Code): // every error of a lock has the code Unknown, also at the end of a wait
		return reason
	case code == codes.InvalidArgument:
		return cmp.Or(reason, calls.Invalid)
	}
	return cmp.Or(reason, calls.Other)
}
