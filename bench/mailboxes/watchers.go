package mailboxes

import (
	"context"
	"time"

	"sluice/bench/load/puts"
)

const watcherCount, watchedPuts = 5000, 800

// watchers measures how fast a fixed number of puts is written, and how fast it reaches the watchers of the leader.
func watchers(ctx context.Context, urls []string) (result, error) {
	load := puts.Load{Connections: 8, InFlight: 4, ValueBytes: 64, Ops: watchedPuts / 8}
	writes, delays, err := load.RunWatched(ctx, urls[:1], watcherCount)
	if err != nil {
		return result{}, err
	}
	return result{
		rate: writes.Rate(), p99Millis: p99Millis(&writes.Latency), failed: writes.Failed,
		deliveryRate: watchedPuts / time.Since(writes.Began).Seconds(), eventMillis: p99Millis(delays),
	}, nil
}
