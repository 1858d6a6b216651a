//go:build integration || long

package member

import (
	"path/filepath"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/propose"
	"sluice/stages/watch"
	"sluice/stages/wire"
)

// A lease that runs out takes its keys with it.
func TestLeaseRunsOut(t *testing.T) {
	m := run(t, testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{}))
	defer stop(t, m)
	grant := &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: -7, TTL: 1}}
	if r, err := m.Propose(t.Context(), &wire.Request{Other: grant}, propose.Client); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	stream := m.OpenWatch(watch.StreamConfig{})
	defer stream.Close()
	if err := stream.Create(t.Context(), watch.CreateRequest{Key: []byte("k"), NoPut: true}); err != nil {
		t.Fatal(err)
	}
	put := &wire.Request{Put: &wire.PutRequest{Key: []byte("k"), Lease: -7}}
	if r, err := m.Propose(t.Context(), put, propose.Client); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	for deleted := 0; deleted == 0; {
		msg, err := stream.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		deleted += len(msg.Events)
	}
	if _, err := m.Renew(t.Context(), -7); err == nil {
		t.Error("a revoked lease was renewed")
	}
}
