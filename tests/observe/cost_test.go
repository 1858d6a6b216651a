package observe

import (
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"

	"sluice/bench/process"
	"sluice/bench/stats"
	"sluice/internal/testkit"
)

var cost = flag.Int("cost", 0, "rounds in which the CPU per put is compared with tracing off, at ratio 0 and at ratio 1")

// cpu is the processor time that a process has used, as the kernel's scheduler counts it.
func cpu(t *testing.T, pid int) time.Duration {
	t.Helper()
	const scheduler = 2 // CPUCLOCK_SCHED of linux/posix-timers.h, of all threads
	var at unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|scheduler), &at); err != nil {
		t.Fatal(err)
	}
	return time.Duration(at.Nano())
}

// way is a daemon that traces in one way, with a client.
type way struct {
	*process.Daemon
	client *clientv3.Client
}

// TestCost measures what tracing adds to the CPU of a put. The daemons are loaded one at a time, in short turns that
// come back in the reverse order, and the median of what the rounds say counts: a machine with other loads says little
// else.
func TestCost(t *testing.T) {
	program := testkit.Sluice(t)
	r := newReceiver(t)
	const off, never, always = 0, 1, 2
	ways := make([]way, 3)
	for i, flags := range [][]string{
		off: {"--trace-slow=0"}, never: r.flags(), always: r.flags("--distributed-tracing-sampling-rate=1000000"),
	} {
		d := testkit.Member(t, program, flags...)
		testkit.Start(t, d)
		client, err := d.Connect()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		ways[i] = way{d, client}
		ways[i].perPut(t) // its connections, caches and log
	}
	used := make([][]float64, len(ways))
	for range *cost {
		sums := make([]float64, len(ways))
		for _, i := range []int{off, never, always, always, never, off} {
			sums[i] += ways[i].perPut(t) / 2
		}
		t.Logf("CPU per put in us: off %.1f, ratio 0 %.1f, ratio 1 %.1f", sums[off], sums[never], sums[always])
		for i, sum := range sums {
			used[i] = append(used[i], sum)
		}
		r.forget()
	}
	for i, limit := range map[int]float64{never: 1.02, always: 1.25} {
		ratio := stats.PairedRatio(used[i], used[off])
		text := fmt.Sprintf("%s: %.3f of the CPU without tracing, %.3f to %.3f",
			[]string{never: "ratio 0", always: "ratio 1"}[i], ratio.Median, ratio.Low, ratio.High)
		if t.Log(text); ratio.Median > limit {
			t.Errorf("that is more than %.2f", limit)
		}
	}
}

// forget drops all traces.
func (r *receiver) forget() {
	r.mu.Lock()
	clear(r.traces)
	r.mu.Unlock()
}

// perPut returns the microseconds of CPU per put under a load of many clients, what is told of later included.
func (w *way) perPut(t *testing.T) float64 {
	t.Helper()
	const writers, each = 32, 150
	before := cpu(t, w.PID())
	var wait sync.WaitGroup
	for n := range writers {
		wait.Go(func() { putMany(t, w.client, n, each) })
	}
	wait.Wait()
	time.Sleep(600 * time.Millisecond) // a request is told of 300 ms after its end, and exported 100 ms later
	return float64((cpu(t, w.PID()) - before).Nanoseconds()) / 1e3 / (writers * each)
}

func putMany(t *testing.T, client *clientv3.Client, w, n int) {
	for i := range n {
		if _, err := client.Put(t.Context(), fmt.Sprintf("%d/%d", w, i%100), "value"); err != nil {
			t.Error(err)
			return
		}
	}
}
