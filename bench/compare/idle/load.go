package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"sluice/bench/internal/probe"
	"sluice/bench/internal/scenario"
	"sluice/bench/process"
	"sluice/bench/stats"
)

const (
	valueBytes = 1500
	keys       = 1000
	// settle is the time that members get for their start-up work.
	settle = 2 * time.Second
)

// load is puts to the leader. Each client sends one at a time.
type load struct {
	members  int
	clients  int // 0 is one
	idle     bool
	interval time.Duration // between the starts of two puts; 0 is no pause
	archive  bool          // it always needs one
	// event, if set, replaces the puts. It runs only on Sluice, and returns the time to report.
	event func(context.Context, *bed) (time.Duration, error)
}

var loads = []scenario.Scenario[load]{
	{Name: "idle", About: "three members without requests", Load: load{members: 3, idle: true}},
	{Name: "steady", About: "three members, 100 puts of 1.5 KB a second", Load: load{
		members: 3, interval: 10 * time.Millisecond,
	}},
	{Name: "single", About: "one member, one client's puts of 1.5 KB without a pause", Load: load{members: 1}},
	{Name: "saturated", About: "three members, 64 clients' puts of 1.5 KB without a pause", Load: load{
		members: 3, clients: 64,
	}},
	{Name: "loss", About: "writes missing from the archive after three members lose their disks", Load: load{
		members: 3, archive: true, event: loss,
	}},
	{Name: "revert", About: "10,000 deleted keys of 1.5 KB on three members", Load: load{members: 3, event: revert}},
}

// result is the figures of one run, summed over the members.
type result []figure

type figure struct {
	name  string
	value float64
}

// measure runs the servers side by side, and sends each put to one after the other.
func (l load) measure(ctx context.Context, servers []server, duration time.Duration) (_ []result, err error) {
	beds := make([]*bed, len(servers))
	for i, s := range servers {
		if beds[i], err = startBed(ctx, s, l.members); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, beds[i].close()) }()
	}
	latencies := make([]stats.Histogram, len(beds))
	var mu sync.Mutex // guards latencies
	put := func(n int) error {
		for turn := range beds {
			i, sent := (n+turn)%len(beds), time.Now() // they take turns at going first
			if _, err := beds[i].put(ctx, n); err != nil {
				return err
			}
			mu.Lock()
			latencies[i].Record(time.Since(sent).Nanoseconds())
			mu.Unlock()
		}
		return nil
	}
	if err := l.drive(ctx, put, settle); err != nil {
		return nil, err
	}
	clear(latencies)
	before, errBefore := readCosts(beds)
	err = l.drive(ctx, put, duration)
	after, errAfter := readCosts(beds)
	if err := errors.Join(errBefore, err, errAfter); err != nil {
		return nil, err
	}
	results := make([]result, len(beds))
	for i := range beds {
		results[i] = l.figures(before[i], after[i], &latencies[i], duration)
	}
	return results, nil
}

func (l load) figures(before, after cost, latency *stats.Histogram, duration time.Duration) result {
	millis, switches := (after.cpu-before.cpu).Seconds()*1e3, float64(after.switches-before.switches)
	if l.idle {
		return result{
			{"CPU, ms per second", millis / duration.Seconds()}, {"context switches per second", switches / duration.Seconds()},
		}
	}
	n := float64(latency.Count())
	return result{
		{"CPU, µs per put", 1e3 * millis / n}, {"context switches per put", switches / n},
		{"p50, ms", float64(latency.Quantile(0.5)) / 1e6}, {"leader's peak memory, MiB", after.peakMiB},
	}
}

// drive runs the load for a while.
func (l load) drive(ctx context.Context, put func(n int) error, duration time.Duration) error {
	began := time.Now()
	if l.idle {
		return probe.Sleep(ctx, duration)
	}
	clients := max(l.clients, 1)
	return probe.Parallel(ctx, clients, clients, func(_ context.Context, client int) error {
		for n := client; time.Since(began) < duration; n += clients {
			time.Sleep(time.Until(began.Add(time.Duration(n) * l.interval)))
			if err := put(n); err != nil {
				return err
			}
		}
		return nil
	})
}

// cost is what the members have used since they started.
type cost struct {
	cpu      time.Duration
	switches int64
	peakMiB  float64 // of the leader only
}

func readCosts(beds []*bed) (costs []cost, _ error) {
	for _, b := range beds {
		sum, err := readCost(b.Members)
		if err != nil {
			return nil, err
		}
		memory, err := process.ReadMemory(b.Leader.PID())
		if err != nil {
			return nil, err
		}
		sum.peakMiB = float64(memory.Peak) / (1 << 20)
		costs = append(costs, sum)
	}
	return costs, nil
}

func readCost(daemons []*process.Daemon) (sum cost, err error) {
	for _, d := range daemons {
		cpu, err := process.CPUTime(d.PID())
		if err != nil {
			return sum, err
		}
		switches, err := process.Timeslices(d.PID())
		if err != nil {
			return sum, fmt.Errorf("count context switches: %w", err)
		}
		sum.cpu, sum.switches = sum.cpu+cpu, sum.switches+switches
	}
	return sum, nil
}
