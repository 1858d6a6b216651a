package ask

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestForwardedPromotionsTakeFewConnections(t *testing.T) {
	var open, excess atomic.Int64
	leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if open.Add(1) > 2 {
			excess.Add(1)
		}
		time.Sleep(5 * time.Millisecond)
		open.Add(-1)
		_, _ = fmt.Fprint(w, "[]")
	}))
	defer leader.Close()
	c := New(Config{Timeout: time.Minute})
	defer c.Close()
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			if _, err := c.Promote(context.Background(), []string{leader.URL}, 7, ""); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if excess.Load() > 0 {
		t.Errorf("%d promotions were sent while two were in flight", excess.Load())
	}
}
