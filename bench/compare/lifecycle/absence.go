package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/load/loop"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

// measureReturn restarts a follower after an absence, while the leader takes puts.
func measureReturn(
	ctx context.Context, c *launch.Cluster, leader *clientv3.Client, absence time.Duration,
) ([]compare.Figure, error) {
	d := follower(c)
	err := errors.Join(launch.AwaitRevision(ctx, d, 1), d.Stop())
	if err != nil {
		return nil, err
	}
	var puts loop.Tally
	var sending sync.WaitGroup
	done := make(chan struct{})
	sending.Go(func() {
		_ = loop.Plan{Rate: 500, Done: done, Tolerant: true}.Run(ctx, func(ctx context.Context, call loop.Call) error {
			ctx, cancel := context.WithTimeout(ctx, writeTimeout)
			defer cancel()
			_, err := leader.Do(ctx, randomPut(fmt.Sprint("missed/", call.N), 1000))
			return err
		}, puts.Add) // it fails only if ctx ends
	})
	took, received, err := startAfter(ctx, d, absence)
	close(done)
	sending.Wait()
	return []compare.Figure{
		{Name: "return, s", Value: took.Seconds()},
		{Name: "return, MB from peers", Value: received / 1e6},
		{Name: "return, failed writes", Value: float64(puts.Failed)},
	}, err
}

// startAfter returns how long a member takes to be up to date, and the bytes that it has received by then.
func startAfter(ctx context.Context, d *process.Daemon, wait time.Duration) (time.Duration, float64, error) {
	err := sleep.OrError(ctx, wait)
	if err != nil {
		return 0, 0, err
	}
	began := time.Now()
	err = d.Spawn()
	if err != nil {
		return 0, 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	err = launch.AwaitRevision(ctx, d, 1)
	took := time.Since(began)
	samples, errScrape := d.Scrape(ctx)
	received := process.SumSamples(samples, "etcd_network_peer_received_bytes_total")
	return took, received, errors.Join(err, errScrape)
}
