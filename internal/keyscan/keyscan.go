// Package keyscan reads a range of keys from a running etcd or Sluice, without slowing its other clients much.
//
// etcd counts all keys of a range for each page, and holds up writes meanwhile. So the range of a page ends where the
// keys of the previous page suggest, and not at the end of the scan.
package keyscan

import (
	"bytes"
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"sluice/internal/sleep"
)

const (
	// A page starts small, because values may be large. It grows while it is below pageBytes.
	pageKeysFirst, pageKeysMax = 8, 256
	pageBytes                  = 128 << 10
	// responseBytesMax bounds the memory of a page. A larger one is asked for again, with one key.
	responseBytesMax = 32 << 20
	// restFactor is how much longer than a page's request the pause after it lasts.
	restFactor = 4
)

// Scan is a read of all keys with a prefix. Its reads are serializable, so a learner serves them too.
type Scan struct {
	KV       pb.KVClient
	Prefix   []byte
	Revision int64         // 0 reads each page at the newest one, which no compaction can remove
	Timeout  time.Duration // of one page
}

// Run calls visit for each key, in order.
func (s Scan) Run(ctx context.Context, visit func(*mvccpb.KeyValue) error) error {
	from, depth, limit := s.Prefix, len(s.Prefix), int64(pageKeysFirst)
	if len(from) == 0 {
		from = []byte{0}
	}
	for last, widen := End(s.Prefix), 1; ; {
		depth = max(min(depth, len(from)), len(s.Prefix))
		end, began := End(from[:depth]), time.Now()
		page, err := s.page(ctx, from, end, limit)
		if status.Code(err) == codes.ResourceExhausted && limit > 1 {
			limit = 1
			continue
		}
		if err != nil {
			return err
		}
		rest := restFactor * time.Since(began)
		for _, kv := range page.Kvs {
			if err := visit(kv); err != nil {
				return err
			}
		}
		n := len(page.Kvs)
		switch {
		case page.More && n > 0:
			from, depth = append(slices.Clone(page.Kvs[n-1].Key), 0), sharedBytes(page.Kvs[0].Key, page.Kvs[n-1].Key)
			widen = 1
			limit = min(max(limit*pageBytes/int64(proto.Size(page)), 1), 2*limit, pageKeysMax)
		case bytes.Equal(end, last):
			return nil
		case int64(n) < limit/4+1:
			from, depth, widen = end, depth-widen, min(2*widen, depth)
		default:
			from = end
		}
		if err := sleep.OrError(ctx, rest); err != nil {
			return err
		}
	}
}

func (s Scan) page(ctx context.Context, from, end []byte, limit int64) (*pb.RangeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	return s.KV.Range(ctx, &pb.RangeRequest{Key: from, RangeEnd: end, Limit: limit, Revision: s.Revision, Serializable: true},
		grpc.MaxCallRecvMsgSize(responseBytesMax))
}

// End returns the end of the range of a prefix, which is a zero byte if it has none.
func End(prefix []byte) []byte {
	for i, b := range slices.Backward(prefix) {
		if b < 0xff {
			return append(slices.Clone(prefix[:i]), b+1)
		}
	}
	return []byte{0}
}

func sharedBytes(a, b []byte) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}
