// Package machine gives a member its network, its clocks and the disk of its WAL. Programs leave these to the operating
// system, and tests/simulation supplies its own.
//
// A Machine travels in the context of the member's start, so that it is no part of the API of package embed.
package machine

import (
	"context"

	"sluice/internal/sockets"
	"sluice/runtime/workers/leadership"
	"sluice/stages/persist/wal"
)

// Machine is what a member runs on. A zero field selects the operating system's.
type Machine struct {
	Network sockets.Network
	// Clock returns the monotonic time of the replicate, apply and expire stages, as tracing.Clock does.
	Clock func() int64
	// CPU returns the CPU times by which a leader judges whether another member has room for its load.
	CPU func() leadership.Usage
	// Disk holds the WAL and the snapshot files, under their real paths.
	Disk wal.FS
	// SegmentBytes is the size of a WAL segment.
	SegmentBytes int64
}

type key struct{}

// NewContext returns a context with which a member starts on m.
func NewContext(ctx context.Context, m Machine) context.Context {
	return context.WithValue(ctx, key{}, m)
}

// FromContext returns the machine of NewContext, or the zero Machine.
func FromContext(ctx context.Context) Machine {
	m, _ := ctx.Value(key{}).(Machine)
	return m
}
