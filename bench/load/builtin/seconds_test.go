package builtin

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit/bubble"
)

// runTimed runs one client for five seconds. respond gets the time at which a request was sent.
func runTimed(t *testing.T, rate float64, respond func(at time.Duration) error) (r Result, err error) {
	// The client only supplies the name in errors.
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{"unix://" + t.TempDir() + "/none"}})
	must(t, err)
	_ = c.Close() // it has sent nothing
	bubble.Test(t, func(t *testing.T) {
		j := &Job{
			session: &Session{Conns: []*clientv3.Client{c}, Timeout: time.Minute},
			spec:    Spec{Clients: 1, Ops: 1 << 30, Rate: rate, Duration: 5 * time.Second},
		}
		j.running, j.stop = context.WithCancelCause(t.Context())
		defer j.Close()
		j.operate = func(context.Context, *clientv3.Client, *rand.Rand, time.Time) error {
			at := time.Since(j.began)
			time.Sleep(10*time.Millisecond + 1)
			return respond(at)
		}
		r, err = j.Run(1)
	})
	return r, err
}

func TestTimedRunShowsAnElectionAndGoesOn(t *testing.T) {
	r, err := runTimed(t, 0, func(at time.Duration) error {
		if at/time.Second == 1 {
			time.Sleep(2 * time.Second)
			return rpctypes.ErrLeaderChanged
		}
		return nil
	})
	must(t, err)
	var rates []float64
	for _, s := range r.Seconds {
		rates = append(rates, s.Rate)
	}
	if want := []float64{99, 1, 0, 88, 100}; !slices.Equal(rates, want) || !slices.Equal(r.Fifths, want) {
		t.Fatalf("rates %v and fifths %v, want %v", rates, r.Fifths, want)
	}
	if r.Ops != 289 || r.Failed != 1 || r.Seconds[3].Failed != 1 || int(r.Seconds[4].P99) != 10000 {
		t.Errorf("got %d responses, %d failures and %+v", r.Ops, r.Failed, r.Seconds)
	}
}

func TestTimedRunEndsOnTimeAtAnyRate(t *testing.T) {
	for rate, want := range map[float64]int{0.5: 2, 10: 50, 1000: 500} {
		r, err := runTimed(t, rate, func(time.Duration) error { return nil })
		if err != nil || r.Ops != want || r.Elapsed.Round(time.Second/10) != 5*time.Second {
			t.Errorf("at %v a second: %d operations in %v, %v; want %d", rate, r.Ops, r.Elapsed, err, want)
		}
	}
}

func TestTimedRunFailsOnALastingError(t *testing.T) {
	for want, from := range map[error]time.Duration{rpctypes.ErrNoSpace: time.Second, rpctypes.ErrNoLeader: 0} {
		_, err := runTimed(t, 0, func(at time.Duration) error {
			if at < from {
				return nil
			}
			return want
		})
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
