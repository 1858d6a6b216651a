package mailboxes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"sluice/bench/load/lean"
	"sluice/bench/load/loop"
)

const (
	leases     = 10_000
	ttlSeconds = 2
)

// expiry grants leases as fast as it can and lets them expire, while one client puts. The leases expire as fast as they
// were granted, unless the revocations fall behind.
func expiry(ctx context.Context, urls []string) (r result, err error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: urls[:1], Logger: zap.NewNop()})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	due := time.Now().Add(ttlSeconds * time.Second)
	if err := grant(ctx, urls[0]); err != nil {
		return r, err
	}
	// The last lease to expire has the only leased key.
	last, err := c.Grant(ctx, ttlSeconds)
	if err != nil {
		return r, err
	}
	if _, err := c.Put(ctx, "last", "", clientv3.WithLease(last.ID)); err != nil {
		return r, err
	}
	time.Sleep(time.Until(due))
	var tally loop.Tally
	expired := make(chan struct{})
	err = loop.Plan{InFlight: 1, Done: expired}.Run(ctx, func(ctx context.Context, _ loop.Call) error {
		response, err := c.Txn(ctx).If(clientv3.Compare(clientv3.Version("last"), ">", 0)).
			Then(clientv3.OpPut("other", "")).Commit()
		if err == nil && !response.Succeeded {
			close(expired)
		}
		return err
	}, tally.Add)
	if err != nil {
		return r, fmt.Errorf("put during the expiry: %w", err)
	}
	return result{rate: leases / time.Since(due).Seconds(), p99Millis: p99Millis(&tally.Latency)}, nil
}

func grant(ctx context.Context, url string) error {
	request, err := proto.Marshal(&pb.LeaseGrantRequest{TTL: ttlSeconds})
	if err != nil {
		return err
	}
	conn, err := lean.Dial(ctx, strings.TrimPrefix(url, "http://"), nil, nil)
	if err != nil {
		return err
	}
	_, err = conn.Run(ctx, lean.Load{
		Plan: loop.Plan{InFlight: 1000, Calls: leases},
		Next: func(_ int, _ time.Time, dst []byte) (string, []byte) {
			return "/etcdserverpb.Lease/LeaseGrant", append(dst, request...)
		},
	})
	return errors.Join(err, conn.Close())
}
