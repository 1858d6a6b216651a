package otlp

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"
)

// OpenTelemetry's HTTP client honours Retry-After only within one export, and does not expose it.

type retryAfterKey struct{}

// withRetryAfter returns a context for one export. delay is then the pause that the collector's last response asked
// for. The client makes its requests on the exporting goroutine.
func withRetryAfter(ctx context.Context) (_ context.Context, delay *time.Duration) {
	delay = new(time.Duration)
	return context.WithValue(ctx, retryAfterKey{}, delay), delay
}

// retryAfterTransport reports each response's Retry-After to the context of its request.
type retryAfterTransport struct{ *http.Transport }

func (t retryAfterTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.Transport.RoundTrip(r)
	delay, wanted := r.Context().Value(retryAfterKey{}).(*time.Duration)
	if err == nil && wanted {
		*delay = retryAfter(response)
	}
	return response, err
}

// retryAfter returns the pause that an overloaded collector asks for, in seconds or as a date, or 0.
func retryAfter(r *http.Response) time.Duration {
	if r.StatusCode != http.StatusTooManyRequests && r.StatusCode != http.StatusServiceUnavailable {
		return 0
	}
	text := r.Header.Get("Retry-After")
	seconds, err := strconv.ParseUint(text, 10, 31)
	if err == nil || errors.Is(err, strconv.ErrRange) {
		return time.Duration(seconds) * time.Second
	}
	until, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	now, err := http.ParseTime(r.Header.Get("Date")) // the collector's clock may differ from this machine's
	if err != nil {
		now = time.Now()
	}
	return max(until.Sub(now), 0)
}
