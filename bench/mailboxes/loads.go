package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice/bench/internal/puts"
	"sluice/bench/stats"
)

// duration is the length of a steady load.
const duration = time.Second

// load is a situation in which some mailboxes could matter.
type load struct {
	name, summary        string
	sizes                []string // name=value
	flags                []string
	syncDelay, linkDelay time.Duration
	run                  func(ctx context.Context, urls []string) (result, error) // urls[0] is the leader's
}

// extremes returns the smallest and a very large size of each mailbox.
func extremes(mailboxes ...string) (sizes []string) {
	for _, name := range mailboxes {
		sizes = append(sizes, "mailbox-"+name+"=1", "mailbox-"+name+"=65536")
	}
	return sizes
}

func loads() []load {
	steady := putLoad(puts.Load{Connections: 48, InFlight: 8, ValueBytes: 256, Duration: duration})
	return []load{
		{
			name: "clients", summary: "4,000 clients put on 500 connections",
			sizes: extremes("propose", "replicate", "persist", "apply"),
			run:   putLoad(puts.Load{Connections: 500, InFlight: 8, ValueBytes: 256, Duration: duration}),
		},
		{
			name: "flood", summary: "one connection keeps 4,000 puts in flight; latency is that of one other client",
			sizes: []string{"mailbox-propose=64", "mailbox-propose=65536"}, syncDelay: 2 * time.Millisecond, run: flood,
		},
		{
			name: "burst", summary: "1,000 puts of 64 KiB at once",
			sizes: []string{"mailbox-propose-bytes=1MiB", "mailbox-propose-bytes=1GiB"},
			run:   putLoad(puts.Load{Connections: 100, InFlight: 10, ValueBytes: 64 << 10, Ops: 10}),
		},
		{
			name: "watchers", summary: "every put reaches 5,000 watchers",
			sizes: append(extremes("watch"), "mailbox-watch-bytes=1KiB"), run: watchers,
		},
		{
			name: "expiry", summary: "10,000 leases expire at once; writes are revocations, latency is of other puts",
			sizes: extremes("expire", "system"), flags: []string{"--revoke-rate=1000000"}, run: expiry,
		},
		{
			name: "disk", summary: "384 clients put, and every sync takes 10 ms longer",
			sizes: extremes("persist", "backend"), syncDelay: 10 * time.Millisecond, run: steady,
		},
		{
			name: "link", summary: "384 clients put, and a round trip between members takes 20 ms",
			sizes: extremes("peer-log", "peer-control"), linkDelay: 10 * time.Millisecond, run: steady,
		},
	}
}

func selectLoads(names []string) (chosen []load, err error) {
	all := loads()
	if len(names) == 0 {
		return all, nil
	}
	for _, name := range names {
		i := slices.IndexFunc(all, func(l load) bool { return l.name == name })
		if i < 0 {
			var known []string
			for _, l := range all {
				known = append(known, l.name)
			}
			return nil, fmt.Errorf("unknown load %q: choose from %q", name, known)
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}

func p99Millis(h *stats.Histogram) float64 { return float64(h.Quantile(0.99)) / 1e6 }

func putLoad(l puts.Load) func(context.Context, []string) (result, error) {
	return func(ctx context.Context, urls []string) (result, error) {
		r, err := l.Run(ctx, urls)
		return result{rate: r.Rate(), p99Millis: p99Millis(&r.Latency), failed: r.Failed}, err
	}
}

// flood runs a large and a small client against the leader.
func flood(ctx context.Context, urls []string) (result, error) {
	var large, small result
	var group errgroup.Group
	group.Go(func() (err error) {
		large, err = putLoad(puts.Load{Connections: 1, InFlight: 4000, ValueBytes: 256, Duration: duration})(ctx, urls)
		return err
	})
	group.Go(func() (err error) {
		small, err = putLoad(puts.Load{Connections: 1, InFlight: 1, ValueBytes: 256, Duration: duration})(ctx, urls)
		return err
	})
	err := group.Wait()
	return result{rate: large.rate, p99Millis: small.p99Millis, failed: large.failed + small.failed}, err
}
