package tracing

import "time"

// NewTicker is time.NewTicker. It remains for programs that were written against earlier releases.
func NewTicker(interval time.Duration) *time.Ticker { return time.NewTicker(interval) }
