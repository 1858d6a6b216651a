package shapes

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// watchStream is a watch stream without the client library's goroutines for each watcher. One goroutine uses it.
type watchStream struct {
	stream pb.Watch_WatchClient
	events int // received and not yet awaited
}

// watchRequest returns the request for the i-th watcher.
type watchRequest func(i int) *pb.WatchCreateRequest

// watchers opens a stream that ends with ctx, and creates n watchers, each after the previous one is confirmed.
func (s *session) watchers(ctx context.Context, n int, request watchRequest) (*watchStream, error) {
	stream, err := pb.NewWatchClient(s.ActiveConnection()).Watch(ctx, grpc.MaxCallRecvMsgSize(1<<30))
	w := &watchStream{stream: stream}
	for i := 0; i < n && err == nil; i++ {
		_, err = w.create(request(i))
	}
	return w, err
}

// watchKey and watchPrefix start at revision, or at the next change if it is 0.
func watchKey(key string, revision int64) *pb.WatchCreateRequest {
	return &pb.WatchCreateRequest{Key: []byte(key), StartRevision: revision}
}

func watchPrefix(prefix string, revision int64) *pb.WatchCreateRequest {
	r := watchKey(prefix, revision)
	r.RangeEnd = []byte(clientv3.GetPrefixRangeEnd(prefix))
	return r
}

func (w *watchStream) receive() (*pb.WatchResponse, error) {
	resp, err := w.stream.Recv()
	if err != nil {
		return nil, err
	}
	if resp.CancelReason != "" || resp.CompactRevision != 0 {
		return nil, fmt.Errorf("a watch ended unexpectedly: %v", resp)
	}
	w.events += len(resp.Events)
	return resp, nil
}

// call sends a request and returns the next response without events.
func (w *watchStream) call(r *pb.WatchRequest) (*pb.WatchResponse, error) {
	if err := w.stream.Send(r); err != nil {
		return nil, err
	}
	for {
		if resp, err := w.receive(); err != nil || len(resp.Events) == 0 {
			return resp, err
		}
	}
}

func (w *watchStream) create(r *pb.WatchCreateRequest) (id int64, err error) {
	resp, err := w.call(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}})
	if err != nil {
		return 0, err
	}
	return resp.WatchId, expect("the watch's creation", resp.Created, true)
}

func (w *watchStream) cancel(id int64) error {
	r := &pb.WatchCancelRequest{WatchId: id}
	resp, err := w.call(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: r}})
	if err != nil {
		return err
	}
	return expect("the watch's cancellation", resp.Canceled, true)
}

func (w *watchStream) awaitEvents(n int) error {
	for w.events < n {
		if _, err := w.receive(); err != nil {
			return err
		}
	}
	w.events -= n
	return nil
}
