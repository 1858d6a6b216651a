//go:build integration || long

package observe

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// etcdScope is that of the spans that etcd makes of requests.
const etcdScope = "go.etcd.io/etcd"

// told is such a span without its times and ids.
type told struct {
	name       string
	attributes map[string]string
	events     []string
}

// step is one call; want is the span that it makes.
type step struct {
	want string
	call func(context.Context, *clientv3.Client) error
}

const lease = 77

// steps are calls of every kind that etcd has a span of.
func steps() []step {
	kv := func(op clientv3.Op) func(context.Context, *clientv3.Client) error {
		return func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.Do(ctx, op)
			return err
		}
	}
	txn := clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.Version("a"), "=", 1)},
		[]clientv3.Op{clientv3.OpPut("b", "2", clientv3.WithLease(lease)), clientv3.OpGet("a")}, []clientv3.Op{clientv3.OpGet("b")})
	return []step{
		{"put", kv(clientv3.OpPut("a", "1"))},
		{"range", kv(clientv3.OpGet("a"))},
		{"range", kv(clientv3.OpGet("a", clientv3.WithPrefix(), clientv3.WithLimit(3), clientv3.WithKeysOnly(), clientv3.WithRev(1)))},
		{"range", kv(clientv3.OpGet("a", clientv3.WithSerializable(), clientv3.WithCountOnly()))},
		{"lease_grant", func(ctx context.Context, c *clientv3.Client) error {
			_, err := pb.NewLeaseClient(c.ActiveConnection()).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: lease, TTL: 600})
			return err
		}},
		{"txn", kv(txn)},
		{"txn", kv(clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpGet("a")}, nil))},
		{"txn", kv(clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpDelete("nothing")}, nil))},
		{"txn", kv(clientv3.OpTxn(nil, nil, nil))},
		{"txn", kv(clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpPut("c", "3")}, nil)}, nil))},
		{"range_streaming", func(ctx context.Context, c *clientv3.Client) error {
			stream, err := pb.NewKVClient(c.ActiveConnection()).RangeStream(ctx, &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z")})
			for err == nil {
				_, err = stream.Recv()
			}
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}},
		{"watch", func(ctx context.Context, c *clientv3.Client) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			r, ok := <-c.Watch(ctx, "a", clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify(), clientv3.WithRev(2))
			if !ok {
				return errors.New("no watch")
			}
			return r.Err()
		}},
		{"delete_range", kv(clientv3.OpDelete("a", clientv3.WithPrefix()))},
		{"lease_revoke", func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.Revoke(ctx, lease)
			return err
		}},
		{"compact", func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.Compact(ctx, 3, clientv3.WithCompactPhysical())
			return err
		}},
	}
}

// tells takes all steps with a daemon, each as a trace of its own, and returns the spans that etcd has of them.
func tells(t *testing.T, program string, flags ...string) (list []told) {
	t.Helper()
	r := &receiver{}
	r.serve(t)
	d := testkit.Member(t, program, "--enable-distributed-tracing", "--distributed-tracing-address="+r.address)
	d.Extra = append(d.Extra, flags...)
	testkit.Start(t, d)
	client, err := d.Connect()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for i, s := range steps() {
		id := fmt.Sprintf("%032x", i+1)
		if err := s.call(traced(ctx, id, parent), client); err != nil {
			t.Fatalf("%s of %s: %v", s.want, program, err)
		}
	}
	for i, s := range steps() {
		id := fmt.Sprintf("%032x", i+1)
		of := func(sp span) bool { return sp.scope == etcdScope && sp.name == s.want }
		_, spans := r.await(t, fmt.Sprintf("%s of %s", s.want, program), func(trace string, spans []span) bool {
			return trace == id && slices.ContainsFunc(spans, of) && slices.ContainsFunc(spans, func(s span) bool { return s.parent == parent })
		})
		sp := spans[slices.IndexFunc(spans, of)]
		root := spans[slices.IndexFunc(spans, func(s span) bool { return s.parent == parent })]
		if sp.parent != root.id {
			t.Errorf("%s of %s does not hang under %s", s.want, program, root.name)
		}
		list = append(list, told{root.name + "/" + sp.name, sp.attributes, sp.events})
	}
	return list
}

// What etcd tells of a request in a span of its own, with the events on its way through consensus, Sluice tells too.
func TestSpansAsEtcd(t *testing.T) {
	tools := need.Oracle(t)
	program := testkit.Sluice(t)
	// A request that is traced for being slow or queued has further attributes, which give the reason.
	want, got := tells(t, tools.Etcd), tells(t, program, "--trace-slow=0", "--trace-queued=0")
	for i, w := range want {
		if g := got[i]; g.name != w.name || !maps.Equal(g.attributes, w.attributes) || !slices.Equal(g.events, w.events) {
			t.Errorf("%d\n got %+v\nwant %+v", i, g, w)
		}
	}
}
