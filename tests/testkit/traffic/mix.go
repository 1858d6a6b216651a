package traffic

import (
	"context"
	"fmt"
	"math/rand/v2"

	pb "go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit/history"
)

// Mix is the puts, deletes, gets and transactions of one client.
type Mix struct {
	Rand  *rand.Rand
	Keys  int
	Value func() string // never returns a value twice, for any client

	mods map[string]int64 // as last seen
}

// Key returns the name of one of the keys.
func Key(i int) string { return fmt.Sprint("k", i) }

// Next draws a request.
func (m *Mix) Next() history.Request {
	key := Key(m.Rand.IntN(m.Keys))
	switch m.Rand.IntN(10) {
	case 0:
		return history.Request{Kind: history.Delete, Key: key}
	case 1:
		return history.Request{Kind: history.Get}
	case 2, 3, 4:
		return history.Request{Kind: history.Get, Key: key}
	case 5, 6:
		return history.Request{Kind: history.Txn, Key: key, Mod: m.mods[key], Then: []history.Write{
			{Key: key, Value: m.Value()}, {Key: "pair", Value: m.Value()},
		}}
	default:
		return history.Request{Kind: history.Put, Then: []history.Write{{Key: key, Value: m.Value()}}}
	}
}

func remember(mods map[string]int64, o history.Operation) {
	switch {
	case o.Request.Kind == history.Put, o.Request.Kind == history.Txn && o.Response.Succeeded:
		mods[o.Request.Then[0].Key] = o.Response.Revision
	case o.Request.Kind == history.Delete:
		delete(mods, o.Request.Key)
	case len(o.Response.KVs) == 0:
		delete(mods, o.Request.Key)
	}
	for _, kv := range o.Response.KVs {
		mods[kv.Key] = kv.Mod
	}
}

// Do carries a request out, and remembers the revisions in its response for later transactions.
func (m *Mix) Do(ctx context.Context, c clientv3.KV, r history.Request) (history.Response, error) {
	response, err := m.do(ctx, c, r)
	if err == nil {
		if m.mods == nil {
			m.mods = map[string]int64{}
		}
		remember(m.mods, history.Operation{Request: r, Response: response})
	}
	return response, err
}

func (m *Mix) do(ctx context.Context, c clientv3.KV, r history.Request) (history.Response, error) {
	switch r.Kind {
	case history.Put:
		a, err := c.Put(ctx, r.Then[0].Key, r.Then[0].Value)
		if err != nil {
			return history.Response{}, err
		}
		return history.Response{Revision: a.Header.Revision}, nil
	case history.Delete:
		a, err := c.Delete(ctx, r.Key)
		if err != nil {
			return history.Response{}, err
		}
		return history.Response{Revision: a.Header.Revision, Deleted: a.Deleted}, nil
	case history.Get:
		key, options := r.Key, []clientv3.OpOption(nil)
		if key == "" {
			key, options = "\x00", append(options, clientv3.WithFromKey())
		}
		a, err := c.Get(ctx, key, options...)
		if err != nil {
			return history.Response{}, err
		}
		return history.Response{Revision: a.Header.Revision, KVs: kvs(a.Kvs)}, nil
	case history.Txn:
		return transact(ctx, c, r)
	}
	panic(fmt.Sprintf("traffic: unknown kind %d", r.Kind))
}

func transact(ctx context.Context, c clientv3.KV, r history.Request) (history.Response, error) {
	var then []clientv3.Op
	for _, w := range r.Then {
		then = append(then, clientv3.OpPut(w.Key, w.Value))
	}
	a, err := c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(r.Key), "=", r.Mod)).
		Then(then...).Else(clientv3.OpGet(r.Key)).Commit()
	if err != nil {
		return history.Response{}, err
	}
	out := history.Response{Revision: a.Header.Revision, Succeeded: a.Succeeded}
	if !a.Succeeded {
		out.KVs = kvs(a.Responses[0].GetResponseRange().Kvs)
	}
	return out, nil
}

func kvs(list []*pb.KeyValue) (out []history.KV) {
	for _, kv := range list {
		out = append(out, history.KV{
			Key: string(kv.Key), Value: string(kv.Value), Create: kv.CreateRevision, Mod: kv.ModRevision, Version: kv.Version,
		})
	}
	return out
}
