package distance

import (
	"context"
	"errors"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

const (
	key        = "distance"
	valueBytes = 256
)

var (
	value = strings.Repeat("v", valueBytes)

	get = clientv3.OpGet(key)
	put = clientv3.OpPut(key, value)
	txn = clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.Version(key), "!=", -1)}, []clientv3.Op{put}, nil)
)

func send(client *clientv3.Client, op clientv3.Op) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := client.Do(ctx, op)
		return err
	}
}

func measureZones(ctx context.Context, s *session) error {
	return s.timeCalls(ctx, 301, 2*time.Millisecond,
		call{name: "get through a follower", do: send(s.follower, get)},
		call{name: "put through a follower", do: send(s.follower, put)},
		call{name: "get through the leader", do: send(s.leader, get)},
		call{name: "put through the leader", do: send(s.leader, put)})
}

func measureRegions(ctx context.Context, s *session) error {
	const calls, pause = 11, 40 * time.Millisecond
	lease, err := s.leader.Grant(ctx, 600)
	if err != nil {
		return err
	}
	renewals, err := pb.NewLeaseClient(s.follower.ActiveConnection()).LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	renew := func(context.Context) error {
		_ = renewals.Send(&pb.LeaseKeepAliveRequest{ID: int64(lease.ID)}) // Recv returns the error
		_, err := renewals.Recv()
		return err
	}
	err = s.timeCalls(ctx, calls, pause,
		call{name: "get through a follower", do: send(s.follower, get)},
		call{name: "put through a follower", do: send(s.follower, put)},
		call{name: "delete through a follower", prepare: send(s.leader, put), do: send(s.follower, clientv3.OpDelete(key))},
		call{name: "Txn through a follower", do: send(s.follower, txn)},
		call{name: "renewal through a follower", do: renew},
		call{name: "get through the leader", do: send(s.leader, get)},
		call{name: "put through the leader", do: send(s.leader, put)})
	if err != nil {
		return err
	}
	if err := timeEvents(ctx, s, calls, pause); err != nil {
		return err
	}
	return measureLoad(ctx, s)
}

// timeEvents times a follower's events from the start of a put through the leader.
func timeEvents(ctx context.Context, s *session, n int, pause time.Duration) error {
	watching, cancel := context.WithCancel(ctx)
	defer cancel()
	events := s.follower.Watch(watching, "watched", clientv3.WithCreatedNotify())
	next := func() error {
		response := <-events
		return response.Err()
	}
	if err := next(); err != nil {
		return err
	}
	var puts errgroup.Group
	err := s.timeCalls(ctx, n, pause, call{
		name: "a follower's event", prepare: func(context.Context) error { return puts.Wait() },
		do: func(ctx context.Context) error {
			puts.Go(func() error {
				err := send(s.leader, clientv3.OpPut("watched", value))(ctx)
				if err != nil {
					cancel() // no event will come
				}
				return err
			})
			return next()
		},
	})
	return errors.Join(err, puts.Wait())
}
