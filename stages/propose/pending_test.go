package propose

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"sluice/tests/testkit/bubble"
)

func TestRequestsWaitingForASlotCountAsPendingBytes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const requests, fitting, valueBytes = 100, 7, 10 << 10 // the eighth place is reserved for small requests
		s, stop := start(t, &fakeRaft{}, func(c *Config) {
			c.CellsFirst, c.CellsMax, c.WaitingBytesMax = 1, 1, (fitting+1)*valueBytes
		})
		ctx, cancel := context.WithCancel(t.Context())
		var callers sync.WaitGroup
		var refused atomic.Int64
		for range requests {
			callers.Go(func() {
				_, err := s.Propose(ctx, put("k", strings.Repeat("v", valueBytes)), Client)
				if errors.Is(err, ErrTooManyRequests) {
					refused.Add(1)
				}
			})
		}
		synctest.Wait()
		if pending := requests - refused.Load(); pending != fitting {
			t.Errorf("%d requests are pending, want %d", pending, fitting)
		}
		cancel()
		callers.Wait()
		if held := s.waitingBytes.Load(); held != 0 {
			t.Errorf("%d bytes are counted after all requests have ended", held)
		}
		stop()
	})
}
