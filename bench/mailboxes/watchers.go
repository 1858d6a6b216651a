package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"sluice/bench/internal/puts"
	"sluice/bench/lean"
	"sluice/bench/stats"
)

const (
	watchConnections     = 10
	streamsPerConnection = 500
	watchedPuts          = 800
)

// watchers measures how fast a fixed number of puts is written, and how fast it reaches the watchers of the leader.
func watchers(ctx context.Context, urls []string) (result, error) {
	group, ctx := errgroup.WithContext(ctx)
	readers, created := make([]reader, watchConnections), make(chan struct{}, watchConnections)
	for i := range readers {
		group.Go(func() error { return readers[i].run(ctx, urls[0], created) })
	}
	var began time.Time
	var writes *puts.Result
	group.Go(func() (err error) {
		for range readers {
			select {
			case <-created:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		began = time.Now()
		writes, err = puts.Load{Connections: 8, InFlight: 4, ValueBytes: 64, Ops: watchedPuts / 8}.Run(ctx, urls[:1])
		if err == nil && writes.Failed > 0 {
			err = fmt.Errorf("%d puts failed", writes.Failed) // the watchers would wait for them
		}
		return err
	})
	if err := group.Wait(); err != nil {
		return result{}, err
	}
	var latency stats.Histogram
	for i := range readers {
		latency.Add(&readers[i].latency)
	}
	return result{
		rate: writes.Rate(), p99Millis: p99Millis(&writes.Latency),
		deliveryRate: watchedPuts / time.Since(began).Seconds(), eventMillis: p99Millis(&latency),
	}, nil
}

// reader is one connection with a watcher on each stream. To stay cheap, it decodes only the last stream's events.
type reader struct {
	messages, events int
	latency          stats.Histogram
}

// run signals created once all watchers exist, and returns when the last stream has every event.
func (r *reader) run(ctx context.Context, url string, created chan<- struct{}) error {
	request, err := proto.Marshal(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{
			Key: []byte(puts.Prefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(puts.Prefix)),
		},
	}})
	if err != nil {
		return err
	}
	conn, err := lean.Dial(ctx, strings.TrimPrefix(url, "http://"), nil, r)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() }) // the group ends ctx
	for i := range streamsPerConnection {
		s := conn.Open("/etcdserverpb.Watch/Watch")
		s.Tag = i
		if err := conn.Send(s, request, false); err != nil {
			return err
		}
	}
	for err == nil && r.messages < streamsPerConnection {
		err = conn.Poll(time.Time{})
	}
	created <- struct{}{}
	for err == nil && r.events < watchedPuts {
		err = conn.Poll(time.Time{})
	}
	return err
}

// Message implements lean.Handler.
func (r *reader) Message(s *lean.Stream, msg []byte) error {
	if r.messages++; s.Tag != streamsPerConnection-1 {
		return nil
	}
	var response pb.WatchResponse
	if err := proto.Unmarshal(msg, &response); err != nil {
		return err
	}
	for _, e := range response.Events {
		r.events++
		r.latency.Record(time.Since(puts.Sent(e.Kv.Value)).Nanoseconds())
	}
	return nil
}

// Ended implements lean.Handler.
func (r *reader) Ended(_ *lean.Stream, err error) error {
	return errors.Join(errors.New("a watch ended"), err)
}
