package diagnoses

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"sluice/server/rpc/lockpb"
)

// addClients starts a fault that consists of further clients of the target. In a healthy cluster, they wait for a lock.
func (f *injection) addClients(ctx context.Context) error {
	client, err := f.connect("root", f.target)
	if err != nil {
		return err
	}
	count := 1
	switch {
	case f.fault == none:
		return f.contend(ctx, client)
	case f.fault == logins, f.fault == expensive && f.costly != "Txn":
		count = 8
	}
	for range count {
		f.repeat(ctx, func() error {
			f.journal.time(ctx, func() error { return f.call(context.WithoutCancel(ctx), client) })
			return nil
		})
	}
	return nil
}

func (f *injection) call(ctx context.Context, client *clientv3.Client) (err error) {
	switch {
	case f.fault == logins:
		_, err = client.Authenticate(ctx, "batch", password)
	case f.fault == memoryLimit:
		err = list(ctx, client)
	case f.costly == "Range":
		_, err = client.Get(ctx, bulk, clientv3.WithPrefix(), clientv3.WithLimit(1),
			clientv3.WithSort(clientv3.SortByValue, clientv3.SortAscend))
	case f.costly == "Txn":
		all := clientv3.Compare(clientv3.Value(bulk), "!=", "x").WithPrefix()
		_, err = client.Txn(ctx).If(slices.Repeat([]clientv3.Cmp{all}, 40)...).Then(clientv3.OpPut("/done", "")).Commit()
	default:
		err = streamList(ctx, client)
	}
	return err
}

func streamList(ctx context.Context, client *clientv3.Client) error {
	request := &pb.RangeRequest{Key: []byte(bulk), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(bulk))}
	stream, err := pb.NewKVClient(client.ActiveConnection()).RangeStream(ctx, request, grpc.MaxCallRecvMsgSize(1<<30))
	for err == nil {
		if _, err = stream.Recv(); errors.Is(err, io.EOF) {
			return nil
		}
	}
	return err
}

// contend holds a lock, and keeps waiting for it with another lease.
func (f *injection) contend(ctx context.Context, client *clientv3.Client) error {
	locks := lockpb.NewLockClient(client.ActiveConnection())
	_, err := locks.Lock(ctx, &lockpb.LockRequest{Name: []byte("/held"), Lease: 1})
	f.repeat(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, 700*time.Millisecond)
		defer cancel()
		if _, err := locks.Lock(ctx, &lockpb.LockRequest{Name: []byte("/held"), Lease: 2}); err == nil {
			return errors.New("two clients hold one lock")
		}
		return nil
	})
	return err
}
