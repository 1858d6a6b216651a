package testkit

import (
	"context"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
)

// Server is a member or a cluster.
type Server interface {
	Connect() (*clientv3.Client, error)
}

// Connect returns a client that is closed when the test ends.
func Connect(t testing.TB, s Server) *clientv3.Client {
	t.Helper()
	client, err := s.Connect()
	Check(t, err)
	t.Cleanup(func() { _ = client.Close() }) // the test may have closed it
	return client
}

// SameHashes fails the test unless all members have the same hash at the current revision.
func SameHashes(ctx context.Context, t testing.TB, members ...*process.Daemon) {
	t.Helper()
	var revision int64
	hashes := map[uint32][]string{}
	for i, d := range members {
		client := Connect(t, d)
		read, err := client.Get(ctx, "k") // linearizable, so the member has caught up
		if err != nil {
			t.Fatalf("read from %s: %v", d.Name, err)
		}
		if i == 0 {
			revision = read.Header.Revision
		}
		h, err := client.HashKV(ctx, d.Client, revision)
		if err != nil {
			t.Fatalf("hash of %s at revision %d: %v", d.Name, revision, err)
		}
		hashes[h.Hash] = append(hashes[h.Hash], d.Name)
		_ = client.Close() // an open connection would delay a later stop
	}
	if len(hashes) != 1 {
		t.Errorf("the hashes at revision %d differ: %v", revision, hashes)
	}
}
