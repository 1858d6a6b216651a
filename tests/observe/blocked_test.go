//go:build integration || long

package observe

import (
	"context"
	"flag"
	"fmt"
	"math"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/bench/stats"
	"sluice/tests/testkit"
)

var noise = flag.Int("noise", 0, "rounds in which p99 with everything that looks on blocked is compared with a quiet one")

// watched starts a daemon that writes a line about every request and traces all of them, to a collector at address.
// output is nil to have its lines read.
func watched(t *testing.T, address string, output *os.File, flags ...string) *process.Daemon {
	t.Helper()
	program := testkit.Sluice(t)
	d := testkit.Member(t, program, append([]string{
		"--log-level=debug", "--enable-distributed-tracing", "--distributed-tracing-address=" + address,
		"--distributed-tracing-sampling-rate=1000000", "--trace-span-queue=100",
	}, flags...)...)
	d.Output = output
	t.Cleanup(d.Kill)
	if err := d.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return d
}

// unread is a pipe that nobody reads.
func unread(t *testing.T) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close(); w.Close() })
	return r, w
}

// silent is the address of a collector that takes connections, and says nothing.
func silent(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l.Addr().String()
}

// scraping has all metrics of d read again and again, until the end that it returns.
func scraping(t *testing.T, d *process.Daemon, every time.Duration) (end func()) {
	t.Helper()
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for tick := time.NewTicker(every); ; {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			if _, err := d.Scrape(ctx); err != nil {
				t.Errorf("a scrape while nothing is read: %v", err)
			}
			cancel()
			select {
			case <-tick.C:
			case <-stop:
				tick.Stop()
				return
			}
		}
	}()
	return func() { close(stop); <-stopped }
}

// times loads a daemon with writes and reads of several clients, and returns how long they took. None may fail.
func times(t *testing.T, client *clientv3.Client, long time.Duration) *stats.Histogram {
	t.Helper()
	const clients = 16
	var all stats.Histogram
	var mu sync.Mutex // guards all
	var wait sync.WaitGroup
	end := time.Now().Add(long)
	for n := range clients {
		key := fmt.Sprint(n, "/", strings.Repeat("k", 15000)) // it stands in the line about the request
		wait.Go(func() {
			var own stats.Histogram
			for time.Now().Before(end) {
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				began := time.Now()
				_, err := client.Put(ctx, key, "v")
				own.Record(int64(time.Since(began)))
				began = time.Now()
				if err == nil {
					_, err = client.Get(ctx, key)
					own.Record(int64(time.Since(began)))
				}
				cancel()
				if err != nil {
					t.Errorf("a request while nothing is read: %v", err)
					return
				}
			}
			mu.Lock()
			all.Add(&own)
			mu.Unlock()
		})
	}
	wait.Wait()
	return &all
}

// quietly starts a daemon whose log is read, and whose spans are taken.
func quietly(t *testing.T) *process.Daemon {
	t.Helper()
	r := newReceiver(t)
	return watched(t, r.address, nil, "--trace-trusted-ca-file="+r.caFile)
}

// The long form: the 99th percentile beside that of a daemon whose log and spans are read and that nobody scrapes.
// They take turns, in the order ABBA, and the median of the rounds counts.
func TestNobodyReadsNoise(t *testing.T) {
	_, w := unread(t)
	blocked, quiet := watched(t, silent(t), w), quietly(t)
	client := func(d *process.Daemon) *clientv3.Client {
		c, err := d.Connect()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	a, b := client(blocked), client(quiet)
	p99 := func(c *clientv3.Client) float64 {
		if c == a {
			defer scraping(t, blocked, time.Second)()
		}
		return float64(times(t, c, 2*time.Second).Quantile(0.99))
	}
	p99(a)
	p99(b)
	var with, without, one, other []float64
	for range *noise {
		a1, b1, b2, a2 := p99(a), p99(b), p99(b), p99(a)
		with, without = append(with, math.Sqrt(a1*a2)), append(without, math.Sqrt(b1*b2))
		one, other = append(one, b1), append(other, b2)
	}
	ratio, same := stats.PairedRatio(with, without), stats.PairedRatio(one, other)
	t.Logf("p99 with all of it blocked is %.3f of the quiet one (%.3f to %.3f); that of the quiet one of itself %.3f (%.3f to %.3f)",
		ratio.Median, ratio.Low, ratio.High, same.Median, same.Low, same.High)
	if ratio.Low > max(1.05, same.High) {
		t.Errorf("what is blocked costs more than noise")
	}
}
