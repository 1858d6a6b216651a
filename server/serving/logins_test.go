package serving

import (
	"context"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

const retryInterval = 25 * time.Millisecond // of etcd's Go client

func goClient(t *testing.T, token string) context.Context {
	return metadata.NewIncomingContext(t.Context(), metadata.Pairs("client-api-version", "3.7", "token", token))
}

func TestRepeatedLoginIsServedBeforeItsClientGivesUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, row := range []struct {
			token          string
			interval, want time.Duration
		}{
			{"", retryInterval, 500 * time.Millisecond},
			{"", 750 * time.Millisecond, 750 * time.Millisecond}, // a long link
			{"old", retryInterval, 1500 * time.Millisecond},
		} {
			var l loginRetries
			start := time.Now()
			for attempt := 0; attempt < 100 && !l.lastResort(goClient(t, row.token)); attempt++ {
				for other := range 100 {
					l.lastResort(goClient(t, fmt.Sprint(attempt, other)))
				}
				wait.Advance(row.interval)
			}
			if took := time.Since(start); took != row.want || len(l.clients) > loginClientsMax {
				t.Errorf("%+v: served after %v, with %d clients remembered", row, took, len(l.clients))
			}
			if l.lastResort(goClient(t, row.token)) {
				t.Errorf("%+v: the next login was not sent elsewhere first", row)
			}
		}
	})
}

func TestClientThatLogsInElsewhereGetsNoLocalToken(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var l loginRetries
		for range 200 {
			if jwt := fmt.Sprint(time.Now().Unix()); l.lastResort(goClient(t, jwt)) {
				t.Fatal("a busy client was served")
			}
			wait.Advance(retryInterval)
		}
		for range 20 {
			if l.lastResort(goClient(t, "")) {
				t.Fatal("an occasional new client was served")
			}
			wait.Advance(loginGapMax + time.Millisecond)
		}
	})
}

func TestConcurrentLoginsFromOneHostMeetTheDialTimeout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var l loginRetries
		ctx, cancel := context.WithTimeout(goClient(t, ""), 2*time.Second)
		defer cancel()
		for waiting := 20; waiting > 0; wait.Advance(retryInterval) {
			if ctx.Err() != nil {
				t.Fatalf("%d clients timed out", waiting)
			}
			for range waiting {
				if l.lastResort(ctx) {
					waiting--
				}
			}
		}
	})
}
