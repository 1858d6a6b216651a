//go:build long

package conformance

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// kill -9 in the middle of what a member does rarely: the outcome is that of any other kill.
func TestKillInTheMiddle(t *testing.T) {
	t.Parallel()
	t.Run("of a defragmentation", func(t *testing.T) {
		v := newVictim(t)
		for range *roundsFlag {
			v.round(t, func(ctx context.Context, c *clientv3.Client) {
				for ctx.Err() == nil {
					_, _ = c.Defragment(ctx, v.Client)
				}
			}, v.sometime(400*time.Millisecond))
			v.noLeftovers(t)
		}
		v.finish(t)
	})
	t.Run("of disk snapshots", func(t *testing.T) {
		v := newVictim(t, "--snapshot-count=3", "--max-snapshots=2", "--max-wals=2")
		for range *roundsFlag {
			v.round(t, func(context.Context, *clientv3.Client) {}, v.sometime(400*time.Millisecond))
		}
		v.finish(t)
	})
	t.Run("of a download", func(t *testing.T) {
		v := newVictim(t, "--backend-batch-interval=5ms")
		for range *roundsFlag {
			v.round(t, func(ctx context.Context, c *clientv3.Client) {
				for ctx.Err() == nil {
					if r, err := c.Snapshot(ctx); err == nil {
						_, _ = r.Read(make([]byte, 100))
						_ = r.Close()
					}
				}
			}, v.sometime(400*time.Millisecond))
		}
		v.finish(t)
	})
	t.Run("of a segment's cut", func(t *testing.T) {
		v := newVictim(t)
		value := strings.Repeat("v", 1<<20)
		for range 2 {
			segments := v.segments()
			v.round(t, func(ctx context.Context, c *clientv3.Client) {
				var all sync.WaitGroup
				for i := range 4 {
					all.Go(func() {
						for ctx.Err() == nil {
							_, _ = c.Put(ctx, fmt.Sprint("large/", i), value)
						}
					})
				}
				all.Wait()
			}, func() {
				deadline := time.After(time.Minute)
				for { // the directory is all that a kill can be aimed by
					if now := v.segments(); len(segments) > 0 && len(now) > len(segments) {
						return
					} else if len(segments) == 0 {
						segments = now
					}
					select {
					case <-deadline:
						t.Error("no segment was cut")
						return
					case <-time.After(time.Millisecond):
					}
				}
			})
		}
		v.finish(t)
	})
}
