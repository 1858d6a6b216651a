package undo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// progressInterval is the time between progress requests. etcd drops those that arrive while a watcher catches up.
const progressInterval = 100 * time.Millisecond

// watch calls visit with the events of each response up to revision end, or returns the revision of a compaction in its
// way.
func (c *cluster) watch(
	ctx context.Context, create *pb.WatchCreateRequest, end int64, visit func([]*mvccpb.Event) error,
) (compacted int64, _ error) {
	streamCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(c.conns[0]).Watch(c.authorized(streamCtx))
	if err != nil {
		return 0, plain(err)
	}
	create.Fragment = true
	go sendRequests(stream, create)
	for {
		silence := time.AfterFunc(c.timeout, cancel)
		got, err := stream.Recv()
		inTime := silence.Stop()
		switch {
		case ctx.Err() != nil:
			return 0, errInterrupted
		case !inTime:
			return 0, errors.New("no response within --timeout")
		case err != nil:
			return 0, plain(err)
		case got.CompactRevision > 0:
			return got.CompactRevision, nil
		case got.Canceled:
			return 0, fmt.Errorf("the watch was refused: %s", got.CancelReason)
		case !got.Created && len(got.Events) == 0 && got.GetHeader().GetRevision() >= end:
			return 0, nil
		}
		late := slices.IndexFunc(got.Events, func(e *mvccpb.Event) bool { return e.GetKv().GetModRevision() > end })
		if late >= 0 {
			return 0, visit(got.Events[:late])
		}
		if err := visit(got.Events); err != nil {
			return 0, err
		}
	}
}

// changes calls visit with the changes of s from revision start to end that the cluster still has. It returns the first
// revision that it covered, which is after start if there was a compaction.
func (c *cluster) changes(ctx context.Context, s span, start, end int64, visit func(*mvccpb.Event)) (int64, error) {
	for start <= end {
		request := &pb.WatchCreateRequest{Key: s.key, RangeEnd: s.end, StartRevision: start, PrevKv: true}
		compacted, err := c.watch(ctx, request, end, func(events []*mvccpb.Event) error {
			for _, event := range events {
				visit(event)
			}
			return nil
		})
		if compacted == 0 {
			return start, err
		}
		start = max(compacted, start+1)
	}
	return start, nil
}

// sendRequests creates the watcher, and asks for its progress until the stream ends. Recv reports why it ended.
func sendRequests(stream pb.Watch_WatchClient, create *pb.WatchCreateRequest) {
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	for stream.Send(request) == nil {
		time.Sleep(progressInterval)
		request = &pb.WatchRequest{
			RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}},
		}
	}
}
