package mailboxes

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice/bench/command/flags"
	"sluice/bench/load/puts"
	"sluice/bench/stats"
)

// duration is the length of a steady load.
const duration = time.Second

// load is a situation in which some mailboxes could matter.
type load struct {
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

func loads() []flags.Scenario[load] {
	steady := putLoad(puts.Load{Connections: 48, InFlight: 8, ValueBytes: 256, Duration: duration})
	return []flags.Scenario[load]{
		{Name: "clients", About: "4,000 clients put on 500 connections", Load: load{
			sizes: extremes("propose", "replicate", "persist", "apply"),
			run:   putLoad(puts.Load{Connections: 500, InFlight: 8, ValueBytes: 256, Duration: duration}),
		}},
		{Name: "flood", About: "4,000 puts in flight on one connection; latency is of one other client", Load: load{
			sizes: []string{"mailbox-propose=64", "mailbox-propose=65536"}, syncDelay: 2 * time.Millisecond, run: flood,
		}},
		{Name: "burst", About: "1,000 puts of 64 KiB at once", Load: load{
			sizes: []string{"mailbox-propose-bytes=1MiB", "mailbox-propose-bytes=1GiB"},
			run:   putLoad(puts.Load{Connections: 100, InFlight: 10, ValueBytes: 64 << 10, Ops: 10}),
		}},
		{Name: "watchers", About: "every put reaches 5,000 watchers", Load: load{
			sizes: append(extremes("watch"), "mailbox-watch-bytes=1KiB"), run: watchers,
		}},
		{Name: "expiry", About: "10,000 leases expire; writes are revocations, latency is of other puts", Load: load{
			sizes: extremes("expire", "system"), flags: []string{"--revoke-rate=1000000"}, run: expiry,
		}},
		{Name: "disk", About: "384 clients put, and every sync takes 10 ms longer", Load: load{
			sizes: extremes("persist", "backend"), syncDelay: 10 * time.Millisecond, run: steady,
		}},
		{Name: "link", About: "384 clients put, and a round trip between members takes 20 ms", Load: load{
			sizes: extremes("peer-log", "peer-control"), linkDelay: 10 * time.Millisecond, run: steady,
		}},
	}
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
