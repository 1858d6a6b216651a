package simulation

import (
	"context"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const bulkPrefix = "/bulk/"

// bulkLoad is a client that keeps overwriting most of the data, and compacts as it goes, like kube-apiserver.
type bulkLoad struct {
	dataBytes, valueBytes, bytesPerSecond int64
	quotaBytes                            int64 // 0 is the default
	leavesHistory                         bool  // it never compacts
	autoCompacted                         bool  // --auto-compaction-mode=quota does that; otherwise the file fills
}

const recordOverhead = 100 // about what a key costs beside its value

func drawBulkLoad(d dice) bulkLoad {
	b := bulkLoad{valueBytes: scale[int64](d, 10, 1<<20)}
	record := b.valueBytes + recordOverhead
	b.dataBytes = max(min(scale[int64](d, 512<<10, 2<<20), 4000*record), 2*record)
	b.bytesPerSecond = min(scale[int64](d, 200<<10, 1500<<10), 1500*record)
	if d.chance(0.7) {
		// The file holds the data, the history since the last compaction but one, and partly filled pages.
		// The rest is a few seconds of writes.
		b.quotaBytes = 2*b.dataBytes + 10*b.requestBytes() + scale[int64](d, 2500<<10, 4<<20)
		habit := d.Float64()
		b.leavesHistory, b.autoCompacted = habit < 0.15 || habit > 0.92, habit < 0.15
	}
	return b
}

func (b bulkLoad) withoutQuota() bulkLoad {
	return bulkLoad{dataBytes: b.dataBytes, valueBytes: b.valueBytes, bytesPerSecond: b.bytesPerSecond}
}

func (b bulkLoad) String() string {
	return fmt.Sprintf("a client overwrites %d KiB of data, in values of %d bytes, at %d KiB/s; it compacts: %t",
		b.dataBytes>>10, b.valueBytes, b.bytesPerSecond>>10, !b.leavesHistory)
}

func (b bulkLoad) putsPerRequest() int64 { return min(100, 1+(64<<10)/(b.valueBytes+recordOverhead)) }
func (b bulkLoad) requestBytes() int64   { return b.putsPerRequest() * (b.valueBytes + recordOverhead) }

func (s *sim) startBulkLoad(ctx context.Context, running *sync.WaitGroup) {
	if s.bulk.dataBytes > 0 {
		r := s.newClient("bulk load")
		s.heavy = []string{r.host.Addr.String(), "root"}
		if s.proxyHost != nil {
			s.heavy = append(s.heavy, s.proxyHost.Addr.String())
		}
		running.Go(func() { s.overwrite(ctx, r, s.dice("bulk load")) })
	}
}

func (s *sim) overwrite(ctx context.Context, r *route, d dice) {
	b, value := s.bulk, make([]byte, s.bulk.valueBytes)
	keys, key, uncompacted := b.dataBytes/(b.valueBytes+recordOverhead), int64(0), int64(0)
	pace := time.NewTicker(time.Duration(b.requestBytes()) * time.Second / time.Duration(b.bytesPerSecond))
	for ; ctx.Err() == nil; <-pace.C {
		var txn pb.TxnRequest
		for range min(b.putsPerRequest(), keys) {
			key = (key + 1) % keys
			put := &pb.PutRequest{Key: fmt.Appendf(nil, "%s%06d", bulkPrefix, key), Value: value}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		_ = within(ctx, 10*time.Second, func(ctx context.Context) error { // a failed write may take effect too
			return r.usual(func(c conn) error {
				_, err := pb.NewKVClient(c).Txn(ctx, &txn)
				return err
			})
		})
		s.locked(func() { s.written += b.requestBytes() })
		uncompacted += b.requestBytes()
		if uncompacted >= b.dataBytes/2 && !b.leavesHistory {
			_ = persist(ctx, func(ctx context.Context) error {
				return r.usual(func(c conn) error { return s.compact(ctx, c) })
			})
			uncompacted = 0
			if d.chance(0.2) {
				_ = within(ctx, attemptTimeout, func(ctx context.Context) error { return list(ctx, r.anyMember()) })
			}
		}
	}
}

func list(ctx context.Context, c conn) error {
	_, err := clientv3.NewKVFromKVClient(pb.NewKVClient(c), nil).Get(ctx, bulkPrefix, clientv3.WithPrefix())
	return err
}

// compact removes the history that the observer has seen. Other watchers may still need it.
func (s *sim) compact(ctx context.Context, c conn) error {
	_, err := pb.NewKVClient(c).Compact(ctx, &pb.CompactionRequest{Revision: s.observedThrough(), Physical: true})
	return unless(err, rpctypes.ErrCompacted)
}
