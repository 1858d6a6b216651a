package tracer

import (
	"slices"
	"strings"

	"go.opentelemetry.io/otel/trace"
)

// W3C trace context lets a longer tracestate lose whole entries from its end, the long ones first.
const traceStateBytesMax, traceStateEntryBytesMax = 512, 128

// validTraceState returns a W3C tracestate header in normal form, or "" if it is invalid.
func validTraceState(header string) string {
	state, err := trace.ParseTraceState(header)
	if err != nil {
		return ""
	}
	header = state.String()
	for len(header) > traceStateBytesMax {
		entries := strings.Split(header, ",")
		drop := len(entries) - 1
		for i, entry := range entries {
			if len(entry) > traceStateEntryBytesMax {
				drop = i
			}
		}
		header = strings.Join(slices.Delete(entries, drop, drop+1), ",")
	}
	return header
}
