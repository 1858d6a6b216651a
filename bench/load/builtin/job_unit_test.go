package builtin

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/programs"
	"sluice/tests/testkit/bubble"
)

func TestMain(m *testing.M) {
	defer programs.CleanUp()
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestFixedRateChargesAStallToEveryDelayedOperation(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		j := &Job{
			session: &Session{Conns: make([]*clientv3.Client, 1), Timeout: time.Minute},
			spec:    Spec{Clients: 1, Ops: 5, Rate: 10},
		}
		j.running, j.stop = context.WithCancelCause(t.Context())
		defer j.Close()
		began := time.Now()
		var sent []int64
		j.operate = func(context.Context, *clientv3.Client, *rand.Rand, time.Time) error {
			sent = append(sent, time.Since(began).Milliseconds())
			if len(sent) == 1 {
				time.Sleep(350 * time.Millisecond)
			}
			return nil
		}
		result, err := j.Run(1)
		must(t, err)
		if want := []int64{100, 450, 450, 450, 500}; !slices.Equal(sent, want) {
			t.Errorf("sent at %v ms, want %v", sent, want)
		}
		// The latencies are 350, 250, 150, 50 and 0 ms.
		if median := time.Duration(result.Latency.Quantile(0.5)); median.Round(10*time.Millisecond) != 150*time.Millisecond {
			t.Errorf("the median latency is %v, want 150ms", median)
		}
	})
}
