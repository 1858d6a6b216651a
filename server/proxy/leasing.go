package proxy

import (
	"context"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// leasingKV keeps the leasing cache, which checks no permission, from answering once any client has sent a token. Until
// then, all clients act as the proxy's own user. Writes always use the leasing protocol, so that other proxies' caches
// stay valid.
type leasingKV struct {
	clientv3.KV

	direct   clientv3.KV
	hasUsers atomic.Bool
}

// Do executes op.
func (l *leasingKV) Do(ctx context.Context, op clientv3.Op) (clientv3.OpResponse, error) {
	if hasCredentials(ctx, "") {
		l.hasUsers.Store(true)
	}
	switch {
	case l.hasUsers.Load() && op.IsGet():
		return l.direct.Do(ctx, op)
	case l.hasUsers.Load() && op.IsTxn():
		return l.uncachedTxn(ctx, op)
	}
	return l.KV.Do(ctx, op)
}

// uncachedTxn nests op in another transaction, because the cache evaluates no nested one.
func (l *leasingKV) uncachedTxn(ctx context.Context, op clientv3.Op) (clientv3.OpResponse, error) {
	outer, err := l.Txn(ctx).Then(op).Commit()
	if err != nil {
		return clientv3.OpResponse{}, err
	}
	inner := outer.Responses[0].GetResponseTxn()
	inner.Header = outer.Header
	return (*clientv3.TxnResponse)(inner).OpResponse(), nil
}
