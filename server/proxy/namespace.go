package proxy

import (
	"bytes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	clientns "go.etcd.io/etcd/client/v3/namespace"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
)

// namespace is the prefix before all keys of the proxy's clients, who do not see it. Empty: they see all keys.
type namespace string

// apply makes the client library work in the namespace.
func (n namespace) apply(c *clientv3.Client) {
	if n == "" {
		return
	}
	c.KV = clientns.NewKV(c.KV, string(n))
	c.Watcher = clientns.NewWatcher(c.Watcher, string(n))
	c.Lease = clientns.NewLease(c.Lease, string(n))
}

func (n namespace) add(key []byte) []byte { return append([]byte(n), key...) }

// strip returns key without the prefix, which it has.
func (n namespace) strip(key []byte) []byte { return key[min(len(n), len(key)):] }

func (n namespace) stripKV(kv *mvccpb.KeyValue) {
	if kv != nil {
		kv.Key = n.strip(kv.Key)
	}
}

// stripEvents removes the prefix from the keys of an encoded WatchResponse.
func (n namespace) stripEvents(data []byte) ([]byte, error) {
	if n == "" {
		return data, nil
	}
	r := new(pb.WatchResponse)
	if err := proto.Unmarshal(data, r); err != nil {
		return nil, err
	}
	for _, e := range r.Events {
		n.stripKV(e.Kv)
		n.stripKV(e.PrevKv)
	}
	return proto.Marshal(r)
}

// interval returns the keys from key to end as the cluster has them. An end of one zero byte is the end of all keys,
// and becomes that of the namespace.
func (n namespace) interval(key, end []byte) (from, to []byte) {
	switch {
	case n == "" || len(end) == 0:
		return n.add(key), end
	case bytes.Equal(end, []byte{0}):
		return n.add(key), []byte(clientv3.GetPrefixRangeEnd(string(n)))
	}
	return n.add(key), n.add(end)
}

// addHandlers adds those of the methods beside KV and Watch that have keys in their requests or responses.
func (n namespace) addHandlers(p *proxy) {
	addExchange(p, "/etcdserverpb.KV/RangeStream",
		func(r *pb.RangeRequest) {
			if len(r.Key) > 0 { // an empty one is an error, and stays one
				r.Key, r.RangeEnd = n.interval(r.Key, r.RangeEnd)
			}
		},
		func(r *pb.RangeStreamResponse) {
			for _, kv := range r.GetRangeResponse().GetKvs() {
				n.stripKV(kv)
			}
		})
	addExchange(p, "/etcdserverpb.Lease/LeaseTimeToLive",
		func(*pb.LeaseTimeToLiveRequest) {},
		func(r *pb.LeaseTimeToLiveResponse) {
			var own [][]byte
			for _, key := range r.Keys {
				if bytes.HasPrefix(key, []byte(n)) {
					own = append(own, n.strip(key))
				}
			}
			r.Keys = own
		})
	addExchange(p, "/v3lockpb.Lock/Lock",
		func(r *lockpb.LockRequest) { r.Name = n.add(r.Name) },
		func(r *lockpb.LockResponse) { r.Key = n.strip(r.Key) })
	n.addElection(p)
	n.confine(p)
}

func (n namespace) addElection(p *proxy) {
	addLeader := func(l *electionpb.LeaderKey) {
		if l != nil {
			l.Name, l.Key = n.add(l.Name), n.add(l.Key)
		}
	}
	stripLeader := func(r *electionpb.LeaderResponse) { n.stripKV(r.Kv) }
	addExchange(p, "/v3electionpb.Election/Campaign",
		func(r *electionpb.CampaignRequest) { r.Name = n.add(r.Name) },
		func(r *electionpb.CampaignResponse) {
			if r.Leader != nil {
				r.Leader.Name, r.Leader.Key = n.strip(r.Leader.Name), n.strip(r.Leader.Key)
			}
		})
	addExchange(p, "/v3electionpb.Election/Proclaim",
		func(r *electionpb.ProclaimRequest) { addLeader(r.Leader) }, func(*electionpb.ProclaimResponse) {})
	addExchange(p, "/v3electionpb.Election/Resign",
		func(r *electionpb.ResignRequest) { addLeader(r.Leader) }, func(*electionpb.ResignResponse) {})
	addExchange(p, "/v3electionpb.Election/Leader",
		func(r *electionpb.LeaderRequest) { r.Name = n.add(r.Name) }, stripLeader)
	addExchange(p, "/v3electionpb.Election/Observe",
		func(r *electionpb.LeaderRequest) { r.Name = n.add(r.Name) }, stripLeader)
}

// addExchange adds the handler of a method whose request and responses are changed on their way.
func addExchange[Q, R any](p *proxy, method string, in func(*Q), out func(*R)) {
	conn := p.connFor(method)
	p.handlers[method] = func(down grpc.ServerStream) error { return exchange(conn, method, down, in, out) }
}
