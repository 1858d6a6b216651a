//go:build integration || long

package memory

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"sluice/bench/launch"
	"sluice/bench/load/loop"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

// clients runs n clients at once, each on its own connection. Their flow-control windows are small and fixed, so what
// they have not read stays in the member.
func clients(
	ctx context.Context, d *process.Daemon, n int, do func(context.Context, *grpc.ClientConn, int) error,
) error {
	return loop.Parallel(ctx, n, n, func(ctx context.Context, i int) error {
		conn, err := grpc.NewClient(launch.Address(d), grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(1<<20),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)))
		if err != nil {
			return err
		}
		return errors.Join(do(ctx, conn, i), conn.Close())
	})
}

// digest takes the time that a client needs for a response.
func (l load) digest(ctx context.Context, response proto.Message) error {
	return sleep.OrError(ctx, time.Duration(proto.Size(response))*time.Second/time.Duration(l.bytesPerSecond))
}

// watch returns once the watcher is created.
func (l load) watch(ctx context.Context, conn *grpc.ClientConn, key string, from int64) (pb.Watch_WatchClient, error) {
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return nil, err
	}
	err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{
		Key: []byte(key), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(key)), StartRevision: from,
		PrevKv: l.prevKV, Fragment: l.fragment,
	}}})
	if err == nil {
		_, err = stream.Recv()
	}
	return stream, err
}

// watchLive follows one prefix until ctx ends. Every fourth client reads nothing.
func (l load) watchLive(ctx context.Context, conn *grpc.ClientConn, i int) error {
	stream, err := l.watch(ctx, conn, prefix(i), 0)
	if err == nil && i%4 == 3 {
		<-ctx.Done()
	}
	for err == nil {
		var response *pb.WatchResponse
		if response, err = stream.Recv(); response.GetCanceled() {
			return fmt.Errorf("a live watcher was cancelled: %v", response)
		} else if err == nil {
			err = l.digest(ctx, response)
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// resume reads about 1 MB of history, from a revision of its own, and checks that no event is missing.
func (l load) resume(ctx context.Context, conn *grpc.ClientConn, i int) error {
	from := 2 + l.cacheTxns() + i*(l.txns/2)/l.resumingWatchers
	stream, err := l.watch(ctx, conn, "/", int64(from))
	for seen := 0; err == nil && seen*l.meanBytes() < 1_000_000; {
		var response *pb.WatchResponse
		if response, err = stream.Recv(); err != nil || response.Canceled {
			return errors.Join(err, fmt.Errorf("a resuming watcher ended with %v", response))
		}
		for _, event := range response.Events {
			if want := int64(from + seen/l.ops); event.Kv.ModRevision != want {
				return fmt.Errorf("got an event of revision %d, want %d", event.Kv.ModRevision, want)
			}
			seen++
		}
		err = l.digest(ctx, response)
	}
	return err
}

// read asks for about 5 MB.
func (l load) read(ctx context.Context, conn *grpc.ClientConn, _ int) error {
	const bytes, callers = 5_000_000, 10
	kv := pb.NewKVClient(conn)
	request := &pb.RangeRequest{Key: []byte("/"), RangeEnd: []byte("0"), Limit: l.keysIn(bytes)}
	complete := func(keys int, err error) error {
		if err == nil && int64(keys) != request.Limit {
			return fmt.Errorf("read %d keys, want %d", keys, request.Limit)
		}
		return err
	}
	switch l.reading {
	case listing:
		response, err := kv.Range(ctx, request)
		return complete(len(response.GetKvs()), err)
	case streaming:
		return complete(l.stream(ctx, kv, request))
	}
	request.Limit = l.keysIn(bytes / callers)
	key := []byte(prefix(0) + "0")
	return loop.Parallel(ctx, callers, callers, func(ctx context.Context, _ int) error {
		response, err := kv.Txn(ctx, &pb.TxnRequest{
			Compare: []*pb.Compare{{Key: key, Target: pb.Compare_CREATE, TargetUnion: &pb.Compare_CreateRevision{}}},
			Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key}}}},
			Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: request}}},
		})
		if err != nil {
			return err
		}
		return complete(len(response.Responses[0].GetResponseRange().GetKvs()), nil)
	})
}

// stream reads a RangeStream, the first megabyte slowly.
func (l load) stream(ctx context.Context, kv pb.KVClient, request *pb.RangeRequest) (keys int, err error) {
	stream, err := kv.RangeStream(ctx, request)
	for err == nil {
		var chunk *pb.RangeStreamResponse
		if chunk, err = stream.Recv(); errors.Is(err, io.EOF) {
			return keys, nil
		} else if err == nil && keys*l.meanBytes() < 1_000_000 {
			err = l.digest(ctx, chunk)
		}
		keys += len(chunk.GetRangeResponse().GetKvs())
	}
	return keys, err
}

// listLargest reads as much as fits just below the largest response.
func (l load) listLargest(ctx context.Context, conn *grpc.ClientConn, _ int) error {
	keys := min(l.usableBytes()/2/100*97/(l.meanBytes()+50), l.keys)
	request := &pb.RangeRequest{Key: []byte("/"), RangeEnd: []byte("0"), Limit: int64(keys)}
	_, err := pb.NewKVClient(conn).Range(ctx, request)
	return err
}

// deleteAll deletes the data in one revision, under watchers that must get every event and previous value.
func (l load) deleteAll(ctx context.Context, d *process.Daemon) error {
	var created atomic.Int64
	return clients(ctx, d, l.deletionWatchers, func(ctx context.Context, conn *grpc.ClientConn, _ int) error {
		stream, err := l.watch(ctx, conn, "/", 0)
		if err == nil && created.Add(1) == int64(l.deletionWatchers) {
			_, err = pb.NewKVClient(conn).DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("/"), RangeEnd: []byte("0")})
		}
		for seen := 0; err == nil && seen < l.keys; {
			var response *pb.WatchResponse
			if response, err = stream.Recv(); response.GetCanceled() {
				return fmt.Errorf("the watcher of the deletion was cancelled: %v", response)
			}
			for _, event := range response.GetEvents() {
				seen++
				if (event.PrevKv != nil) != l.prevKV {
					return fmt.Errorf("the deletion of %s has the previous value %.50v", event.Kv.Key, event.PrevKv)
				}
			}
		}
		return err
	})
}

// compactInSteps compacts the revisions after from and before to, in at most n even steps with a gap after each.
func compactInSteps(ctx context.Context, c *clientv3.Client, from, to int64, n int, gap time.Duration) (err error) {
	if n == 0 {
		return nil
	}
	step := (to-from)/int64(n+1) + 1
	for revision := from + step; revision < to && err == nil; revision += step {
		_, err = c.Compact(ctx, revision)
		err = errors.Join(err, sleep.OrError(ctx, gap))
	}
	return err
}

// run does the job on the member of c.
func (j job) run(ctx context.Context, c *clientv3.Client) error {
	now, err := c.Put(ctx, "job", "")
	if err != nil {
		return err
	}
	switch j {
	case compaction:
		_, err = c.Compact(ctx, now.Header.Revision, clientv3.WithCompactPhysical())
	case defragmentation:
		_, err = c.Defragment(ctx, c.Endpoints()[0])
	case hash:
		_, err = c.HashKV(ctx, c.Endpoints()[0], 0)
	case snapshot:
		var response *clientv3.SnapshotResponse
		if response, err = c.SnapshotWithVersion(ctx); err == nil {
			_, err = io.Copy(io.Discard, response.Snapshot)
			err = errors.Join(err, response.Snapshot.Close())
		}
	}
	return err
}
