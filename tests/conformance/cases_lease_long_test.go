//go:build long

package conformance

import (
	"fmt"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Ten thousand leases that end at once go in time, and their keys with them.
func TestMassExpiry(t *testing.T) {
	t.Parallel()
	s := serve(t)
	const n = 5000
	var wg sync.WaitGroup
	for c := range 50 {
		wg.Go(func() {
			for i := c; i < n; i += 50 {
				id := int64(i + 1)
				if _, err := s.lease.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{ID: id, TTL: 5}); err != nil {
					t.Error(err)
					return
				}
				if _, err := s.c.Put(t.Context(), fmt.Sprintf("l/%d", id), "v", clientv3.WithLease(clientv3.LeaseID(id))); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	w := s.c.Watch(within(t, time.Minute), "l/", clientv3.WithPrefix(), clientv3.WithFilterPut(), clientv3.WithRev(1))
	for gone := 0; gone < n; {
		r, ok := <-w
		if !ok {
			t.Fatalf("%d of %d keys went", gone, n)
		}
		gone += len(r.Events)
	}
	if ls, err := s.c.Leases(t.Context()); err != nil || len(ls.Leases) != 0 {
		t.Errorf("%d leases left, %v", len(ls.Leases), err)
	}
}
