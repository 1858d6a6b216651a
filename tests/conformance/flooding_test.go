//go:build integration || long

package conformance

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/bench/process"
	"sluice/tracing/tracer"
)

// floodOrder is the environment variable that makes the test's program a flood: a flood as JSON.
const floodOrder = "SLUICE_FLOOD"

const floodValue = 100 << 10 // bytes

// flood is what its process is told.
type flood struct {
	URL     string
	Clients int // connections, with one put at a time each
	For     time.Duration
}

// flooded is what it tells when it ends.
type flooded struct {
	Puts, Refused int64
	Refusals      string // how long they took
	Failed        string // a put that failed otherwise
}

// beginFlood starts a flood in a process of its own, which has a low priority and ends with the test at the
// latest. The returned function waits for its end.
func beginFlood(ctx context.Context, t *testing.T, f flood) (wait func() flooded) {
	t.Helper()
	order, err := json.Marshal(f)
	if err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	niceness := "19"
	if f.For < 10*time.Second { // beside busy tests, the lowest priority would not even let all clients connect
		niceness = "5"
	}
	cmd := exec.CommandContext(ctx, "nice", "-n", niceness, self)
	cmd.Env = append(os.Environ(), floodOrder+"="+string(order))
	stdin, err := cmd.StdinPipe() // it ends when this does, even if the test is killed
	if err != nil {
		t.Fatal(err)
	}
	var out, log strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := sync.OnceValue(cmd.Wait)
	t.Cleanup(func() {
		stdin.Close()
		_ = ended()
	})
	return func() (o flooded) {
		t.Helper()
		if err := errors.Join(ended(), json.Unmarshal([]byte(out.String()), &o)); err != nil {
			t.Fatalf("the flood: %v\n%s", err, log.String())
		}
		return o
	}
}

// runFlood is the flood's process; it returns its exit code.
func runFlood(order string) int {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel() // who has started it is gone
	}()
	var f flood
	err := json.Unmarshal([]byte(order), &f)
	if err == nil {
		var o flooded
		o, err = f.run(ctx)
		err = errors.Join(err, json.NewEncoder(os.Stdout).Encode(o))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func (f flood) run(ctx context.Context) (o flooded, err error) {
	value := make([]byte, floodValue)
	_, _ = rand.Read(value)
	var mu sync.Mutex // guards o and refusals
	var refusals times
	var all sync.WaitGroup
	defer all.Wait()
	end := time.Now().Add(f.For)
	for n := range f.Clients {
		client, err := (&process.Daemon{Client: f.URL}).Connect()
		if err != nil {
			return o, err
		}
		defer client.Close()
		all.Go(func() {
			for time.Now().Before(end) {
				began := time.Now()
				_, err := client.Put(ctx, fmt.Sprintf("flood/%04d", n), string(value))
				took := time.Since(began)
				mu.Lock()
				switch {
				case err == nil:
					o.Puts++
				case errors.Is(err, rpctypes.ErrTooManyRequests):
					o.Refused++
					refusals = append(refusals, took)
				default:
					o.Failed = fmt.Sprintf("client %d, after %s: %v", n, took, err)
				}
				mu.Unlock()
				switch {
				case err == nil:
				case errors.Is(err, rpctypes.ErrTooManyRequests):
					time.Sleep(10 * time.Millisecond) // as long as a refusal asks for at least
				default:
					return
				}
			}
		})
	}
	all.Wait()
	o.Refusals = refusals.String()
	return o, nil
}

// times are how long requests took.
type times []time.Duration

func (l times) String() string {
	if len(l) == 0 {
		return "none"
	}
	slices.Sort(l)
	at := func(thousandth int) time.Duration { return l[len(l)*thousandth/1000].Round(time.Microsecond) }
	return fmt.Sprintf("%d, p50 %s, p90 %s, p99 %s, p99.9 %s, most %s",
		len(l), at(500), at(900), at(990), at(999), l[len(l)-1].Round(time.Microsecond))
}

// refusalTimes tells how long puts that failed were in the member, of which all are refusals: how many took at most so
// many seconds.
func refusalTimes(ctx context.Context, t *testing.T, d *process.Daemon) string {
	t.Helper()
	samples, err := d.Scrape(ctx)
	if err != nil {
		t.Fatal(err)
	}
	const labels = `etcd_server_request_duration_seconds_bucket{success="false",type="Put",le="`
	var told []string
	for _, le := range []string{"0.001", "0.002", "0.004", "0.008", "0.016", "+Inf"} {
		told = append(told, fmt.Sprintf("%s: %.0f", le, samples[labels+le+`"}`]))
	}
	return strings.Join(told, ", ")
}

// tellBlame sums up what the member's records say of the slow small puts until ctx ends.
func tellBlame(ctx context.Context, t *testing.T, d *process.Daemon) {
	parts, blamed, seen := map[string]time.Duration{}, map[string]int{}, map[time.Time]bool{}
	tick := time.NewTicker(300 * time.Millisecond)
	defer tick.Stop()
	for ctx.Err() == nil {
		for _, r := range slowOf(t, d) {
			if r.Bytes >= floodValue || r.Method != "/etcdserverpb.KV/Put" || seen[r.At] {
				continue
			}
			seen[r.At] = true
			blamed[r.Blame]++
			for _, p := range r.Parts {
				parts[p.Name] += p.Took
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
	t.Logf("%d small puts were slow; blamed: %v; their time: %v", len(seen), blamed, parts)
}

// slowOf are the newest records of a member's slow requests.
func slowOf(t *testing.T, d *process.Daemon) []tracer.Record {
	resp, err := d.HTTP().Get(d.Client + "/pipeline.json")
	if err != nil {
		t.Error(err)
		return nil
	}
	defer resp.Body.Close()
	var page struct {
		Members []struct {
			Figures struct {
				Slow []tracer.Record `json:"slow"`
			} `json:"figures"`
		} `json:"members"`
	}
	if err := json.NewDecoder(resp.Body).Decode(&page); err != nil || len(page.Members) == 0 {
		t.Errorf("/pipeline.json: %v", err)
		return nil
	}
	return page.Members[0].Figures.Slow
}
