package puts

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

	"sluice/bench/load/lean"
	"sluice/bench/stats"
)

// watchConnections is the number of connections over which the watchers are spread.
const watchConnections = 10

// RunWatched is Run for a load with Ops, beside watchers on the first URL that each get every put. It returns once they
// have, with the delays from the puts to their events.
func (l Load) RunWatched(ctx context.Context, urls []string, watchers int) (*Result, *stats.Histogram, error) {
	group, ctx := errgroup.WithContext(ctx)
	readers, created := make([]reader, min(watchers, watchConnections)), make(chan struct{}, watchConnections)
	for i := range readers {
		readers[i].streams, readers[i].puts = (watchers+i)/len(readers), l.Connections*l.Ops
		group.Go(func() error { return readers[i].run(ctx, urls[0], created) })
	}
	var writes *Result
	group.Go(func() (err error) {
		for range readers {
			select {
			case <-created:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if writes, err = l.Run(ctx, urls); err == nil && writes.Failed > 0 && watchers > 0 {
			err = fmt.Errorf("%d puts failed", writes.Failed) // the watchers would wait for them
		}
		return err
	})
	err := group.Wait()
	var delays stats.Histogram
	for i := range readers {
		delays.Add(&readers[i].latency)
	}
	return writes, &delays, err
}

// reader is one connection with a watcher on each stream. To stay cheap, it decodes only the last stream's events.
type reader struct {
	streams, puts    int // to open, and to wait for
	messages, events int
	latency          stats.Histogram
}

// run signals created once all watchers exist, and returns when the last stream has every event.
func (r *reader) run(ctx context.Context, url string, created chan<- struct{}) error {
	request, err := proto.Marshal(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{
			Key: []byte(Prefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(Prefix)),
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
	for i := range r.streams {
		s := conn.Open("/etcdserverpb.Watch/Watch")
		s.Tag = i
		if err := conn.Send(s, request, false); err != nil {
			return err
		}
	}
	for err == nil && r.messages < r.streams {
		err = conn.Poll(time.Time{})
	}
	created <- struct{}{}
	for err == nil && r.events < r.puts {
		err = conn.Poll(time.Time{})
	}
	return err
}

// Message implements lean.Handler.
func (r *reader) Message(s *lean.Stream, msg []byte) error {
	r.messages++
	if s.Tag != r.streams-1 {
		return nil
	}
	var response pb.WatchResponse
	if err := proto.Unmarshal(msg, &response); err != nil {
		return err
	}
	for _, e := range response.Events {
		r.events++
		r.latency.Record(time.Since(sentAt(e.Kv.Value)).Nanoseconds())
	}
	return nil
}

// Ended implements lean.Handler.
func (r *reader) Ended(_ *lean.Stream, err error) error {
	return errors.Join(errors.New("a watch ended"), err)
}
