package iolock

import (
	"sync"
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
)

func TestHoldersTakeTurnsInVirtualTime(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var m Mutex
		var holders sync.WaitGroup
		began := time.Now()
		for range 3 {
			holders.Go(func() {
				m.Lock()
				defer m.Unlock()
				time.Sleep(time.Second)
			})
		}
		holders.Wait()
		if took := time.Since(began); took != 3*time.Second {
			t.Errorf("three holds of a second took %v", took)
		}
	})
}
