package fleet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const pageKeys = 10_000

// pageTimeout is how long a page may take before it counts as failed.
func (t *trial) pageTimeout() time.Duration {
	if t.ending == atFirstFailure {
		return listPageMark
	}
	return max(2*listPageMark, t.store.session.Timeout)
}

// list reads a resource with its values at a revision, page by page.
func (t *trial) list(ctx context.Context, apiServer int, r Resource, revision int64) error {
	from, end := t.store.keyRange(r)
	for listed, count := 0, -1; ; {
		var p page
		began := time.Now()
		call, cancel := context.WithTimeout(ctx, t.pageTimeout())
		request := &pb.RangeRequest{Key: from, RangeEnd: end, Limit: pageKeys, Revision: revision}
		err := t.store.conn(apiServer, r).Invoke(call, pb.KV_Range_FullMethodName, request, &p, t.store.options...)
		cancel()
		if err != nil {
			return fmt.Errorf("list the %s: %w", r, rpctypes.Error(err))
		}
		t.recorder.page(time.Since(began))
		listed += p.keys
		if count < 0 {
			count = p.count
		}
		if !p.more || p.keys == 0 {
			return checkCount(r, listed, count)
		}
		from = append(slices.Clone(p.lastKey), 0)
	}
}

// listByStream reads a resource by RangeStream, or by pages from a server that lacks it. Each pageKeys keys of the
// stream count as a page.
func (t *trial) listByStream(ctx context.Context, apiServer int, r Resource, revision int64) error {
	call, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := time.AfterFunc(t.pageTimeout(), func() { cancel(context.DeadlineExceeded) })
	defer timeout.Stop()
	from, end := t.store.keyRange(r)
	began, pages, all := time.Now(), 0, new(chunks)
	request := &pb.RangeRequest{Key: from, RangeEnd: end, Revision: revision}
	stream, err := pb.NewKVClient(t.store.conn(apiServer, r)).RangeStream(call, request, t.store.options...)
	for err == nil {
		err = stream.RecvMsg(all)
		if errors.Is(err, io.EOF) || all.keys/pageKeys > pages {
			t.recorder.page(time.Since(began))
			began, pages = time.Now(), all.keys/pageKeys
			timeout.Reset(t.pageTimeout())
		}
	}
	switch {
	case errors.Is(err, io.EOF):
		return checkCount(r, all.keys, all.count)
	case status.Code(err) == codes.Unimplemented:
		return t.list(ctx, apiServer, r, revision)
	case call.Err() != nil:
		err = context.Cause(call)
	}
	return fmt.Errorf("stream the %s: %w", r, rpctypes.Error(err))
}

func checkCount(r Resource, listed, count int) error {
	if listed != count {
		return fmt.Errorf("list the %s: received %d of %d keys", r, listed, count)
	}
	return nil
}
