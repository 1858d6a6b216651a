package fleet

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/tests/testkit/bubble"
)

// progressingStream responds to each request with a notification of the next revision.
type progressingStream struct {
	pb.Watch_WatchClient
	t        *testing.T
	cache    *watchCache
	revision int64
}

func (s *progressingStream) Send(*pb.WatchRequest) error {
	s.revision++
	var d delivery
	err := codec{}.Unmarshal(split(s.t, &pb.WatchResponse{Header: &pb.ResponseHeader{Revision: s.revision}}, 1), &d)
	s.cache.advance(d.reached())
	return err
}

func TestCachedGetWaitsForProgressThatIsRequestedOncePerPeriod(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ended := make(chan struct{})
		c := &watchCache{ended: ended, wake: make(chan struct{}, 1)}
		go c.requestProgress(t.Context(), &progressingStream{t: t, cache: c})
		began := time.Now()
		if served, err := c.await(t.Context(), 3); !served || time.Since(began) != 2*progressPeriod {
			t.Errorf("served: %t after %v, with %v", served, time.Since(began), err)
		}
		close(ended)
		if served, err := c.await(t.Context(), 9); served || err != nil {
			t.Errorf("after the stream's end, served: %t, with %v", served, err)
		}
	})
}
