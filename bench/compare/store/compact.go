package store

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/launch"
	"sluice/internal/sleep"
)

// baselineMax is how long the puts are measured without a compaction.
const baselineMax = 5 * time.Second

// compact overwrites some keys, and compares one client's puts before and during the compaction of that history. The
// CPU time includes those puts.
func (t *trial) compact(ctx context.Context) error {
	if err := run(ctx, launch.Address(t.member), t.transactions(t.history)); err != nil {
		return fmt.Errorf("overwrite keys: %w", err)
	}
	c, err := t.member.Connect()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // all calls have returned
	last, err := c.Put(ctx, "pause", "")
	if err != nil {
		return err
	}
	err = t.measurePuts(ctx, c, "put", "no compaction", func(ctx context.Context) error {
		return sleep.OrError(ctx, min(t.fillTime, baselineMax))
	})
	if err != nil {
		return err
	}
	err = t.measurePuts(ctx, c, "compact", fmt.Sprint(t.history, " old revisions"), func(ctx context.Context) error {
		_, err := c.Compact(ctx, last.Header.Revision, clientv3.WithCompactPhysical())
		return err
	})
	if err != nil {
		return err
	}
	return t.verify(ctx)
}

// measurePuts reports the member's usage during work, and the puts of a client that writes without a pause.
func (t *trial) measurePuts(
	ctx context.Context, c *clientv3.Client, step, note string, work func(context.Context) error,
) error {
	var latencies []time.Duration
	finished, failed := make(chan struct{}), make(chan error, 1)
	go func() {
		var err error
		latencies, err = putUntil(ctx, c, string(make([]byte, t.valueBytes)), finished)
		failed <- err
	}()
	u, err := launch.Measure(ctx, t.member, work)
	close(finished)
	if err = cmp.Or(err, <-failed); err != nil {
		return err
	}
	slices.Sort(latencies)
	ms := func(percent int) float64 { return latencies[(len(latencies)-1)*percent/100].Seconds() * 1000 }
	t.report(step, u, fmt.Sprintf("%s; %.0f puts/s, p50 %.2f ms, p99 %.1f ms, max %.0f ms",
		note, float64(len(latencies))/u.Wall.Seconds(), ms(50), ms(99), ms(100)))
	return nil
}

// putUntil puts one key until finished is closed, at least once, and returns the latencies.
func putUntil(
	ctx context.Context, c *clientv3.Client, value string, finished <-chan struct{},
) ([]time.Duration, error) {
	var latencies []time.Duration
	for {
		start := time.Now()
		if _, err := c.Put(ctx, "pause", value); err != nil {
			return nil, fmt.Errorf("put: %w", err)
		}
		latencies = append(latencies, time.Since(start))
		select {
		case <-finished:
			return latencies, nil
		default:
		}
	}
}
