package proxy

import (
	"context"
	"fmt"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/leasing"
)

// kv answers the KV calls through the client library, which knows how to keep keys in a namespace and how to cache by
// leasing.
type kv struct {
	clientv3.KV
	ordered bool         // a serializable read never shows an older revision than an earlier read did
	newest  atomic.Int64 // revision that a read has shown; only with ordered
}

// serveKV adds the handlers of KV. RangeStream is not among them: the cluster answers it, which is always right.
func (p *proxy) serveKV() error {
	k := &kv{KV: p.client.KV, ordered: p.ordered}
	if p.leasing != "" {
		leased, _, err := leasing.NewKV(p.client, p.leasing) // it ends with the client
		if err != nil {
			return fmt.Errorf("start leasing with prefix %s: %w", p.leasing, err)
		}
		k.KV = &leasingKV{KV: leased, direct: p.client.KV}
	}
	p.handlers["/etcdserverpb.KV/Range"] = unary(k.getRange)
	p.handlers["/etcdserverpb.KV/Put"] = unary(k.put)
	p.handlers["/etcdserverpb.KV/DeleteRange"] = unary(k.deleteRange)
	p.handlers["/etcdserverpb.KV/Txn"] = unary(k.txn)
	p.handlers["/etcdserverpb.KV/Compact"] = unary(k.compact)
	return nil
}

func (k *kv) getRange(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	known := k.newest.Load()
	resp, err := k.Do(ctx, rangeOp(r))
	if err != nil {
		return nil, err
	}
	if k.ordered && resp.Get().Header.Revision < known {
		// The member lags behind the one that answered before. A linearizable read is as new as any.
		r.Serializable = false
		if resp, err = k.Do(ctx, rangeOp(r)); err != nil {
			return nil, err
		}
	}
	k.saw(resp.Get().Header.Revision)
	return (*pb.RangeResponse)(resp.Get()), nil
}

func (k *kv) saw(revision int64) {
	for known := k.newest.Load(); revision > known; known = k.newest.Load() {
		if k.newest.CompareAndSwap(known, revision) {
			return
		}
	}
}

func (k *kv) put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	resp, err := k.Do(ctx, putOp(r))
	return (*pb.PutResponse)(resp.Put()), err
}

func (k *kv) deleteRange(ctx context.Context, r *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	resp, err := k.Do(ctx, deleteOp(r))
	return (*pb.DeleteRangeResponse)(resp.Del()), err
}

func (k *kv) txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	op, err := txnOp(r)
	if err != nil {
		return nil, err
	}
	resp, err := k.Do(ctx, op)
	return (*pb.TxnResponse)(resp.Txn()), err
}

func (k *kv) compact(ctx context.Context, r *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	var options []clientv3.CompactOption
	if r.Physical {
		options = append(options, clientv3.WithCompactPhysical())
	}
	resp, err := k.Compact(ctx, r.Revision, options...)
	return (*pb.CompactionResponse)(resp), err
}
