//go:build long

package observe

import (
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

func TestRareCallsHaveWholeTraces(t *testing.T) {
	r := newReceiver(t)
	c := start(t, false, r.flags("--trace-slow=1h"), nil)
	_, followers := c.roles()
	called, ctx := followers[0], testkit.Within(t, 4*patience)
	client := c.clients[called.Name]
	must := func(_ any, err error) { t.Helper(); testkit.Check(t, err) }
	id := func(prefix string) string { return prefix + trace[len(prefix):] }
	await := func(prefix, what string, wanted func([]span) bool) {
		t.Helper()
		_, spans := r.await(t, what, func(got string, spans []span) bool { return got == id(prefix) && wanted(spans) })
		checkTree(t, spans, parent)
		for _, s := range spans {
			if remote := s.flags&0x300 == 0x300; remote != (s.parent == parent) {
				t.Errorf("%s has the flags %#x", s.name, s.flags)
			}
		}
	}
	onAll := func(spans []span) bool {
		return !slices.ContainsFunc(c.Members, func(d *process.Daemon) bool { return !has(spans, d.Name, "apply") })
	}

	huge := &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 3<<20)}
	if _, err := pb.NewKVClient(client.ActiveConnection()).Put(traced(ctx, id("1"), parent), huge); err == nil {
		t.Fatal("the oversized put succeeded")
	}
	await("1", "the oversized put's error", func(spans []span) bool {
		return slices.ContainsFunc(spans, func(s span) bool { return strings.Contains(s.message, "larger than max") })
	})

	put, err := client.Put(ctx, "k", "v")
	testkit.Check(t, err)
	must(client.Compact(traced(ctx, id("2"), parent), put.Header.Revision, clientv3.WithCompactPhysical()))
	await("2", "the compaction", func(spans []span) bool { return has(spans, called.Name, "compaction") })

	must(client.MemberUpdate(traced(ctx, id("3"), parent), put.Header.MemberId, []string{called.Peer}))
	await("3", "a membership change on all members", func(spans []span) bool { return len(instances(spans)) == 3 })

	must(client.UserAdd(ctx, "root", "password"))
	must(client.UserGrantRole(ctx, "root", "root"))
	must(client.AuthEnable(ctx))
	must(client.Authenticate(traced(ctx, id("4"), parent), "root", "password"))
	await("4", "a login on all members", onAll)
}
