package diagnoses

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"sluice/internal/sleep"
)

// This file has the incidents' data and additional clients.

const (
	largeTxns, keysPerTxn = "--max-txn-ops=5000", 5000
	bigLease, bigLeaseTTL = 3, 5
)

// loop makes clients of the target repeat a call, with a pause between two. Their calls count as the load's do.
func (f *injection) loop(ctx context.Context, clients int, pause time.Duration, call func(client int) error) {
	for i := range clients {
		f.repeat(ctx, func() error {
			f.journal.time(ctx, func() error { return call(i) })
			return sleep.OrError(ctx, pause)
		})
	}
}

func (f *injection) addWriters(ctx context.Context, writers, valueBytes int, pause time.Duration) error {
	client, err := f.connect("root", f.target)
	if err != nil {
		return err
	}
	value := strings.Repeat("x", valueBytes)
	f.loop(ctx, writers, pause, func(i int) error {
		_, err := client.Put(ctx, fmt.Sprint(bulk, i), value)
		return err
	})
	return nil
}

// writeMuch writes about 25 MB a second, which fills the database's buffers within ten seconds.
func writeMuch(ctx context.Context, f *injection) error {
	return f.addWriters(ctx, 3, 512<<10, 50*time.Millisecond)
}

func fillDatabase(ctx context.Context, f *injection) error {
	return f.addWriters(ctx, 1, 512<<10, 20*time.Millisecond)
}

// writeKeys writes many small keys, with a lease unless a client will delete them.
func writeKeys(ctx context.Context, f *injection) error {
	client, err := f.connect("root", f.leader)
	if err != nil {
		return err
	}
	_, err = pb.NewLeaseClient(client.ActiveConnection()).
		LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: bigLease, TTL: bigLeaseTTL})
	var options []clientv3.OpOption
	if f.fault != bigDelete {
		options = append(options, clientv3.WithLease(bigLease))
	}
	for first := 0; first < f.size && err == nil; first += keysPerTxn {
		puts := make([]clientv3.Op, keysPerTxn)
		for i := range puts {
			puts[i] = clientv3.OpPut(fmt.Sprint(bulk, first+i), "x", options...)
		}
		if _, err = client.Txn(ctx).Then(puts...).Commit(); err == nil {
			_, err = client.KeepAliveOnce(ctx, bigLease)
		}
	}
	if err != nil {
		return err
	}
	time.Sleep(300 * time.Millisecond) // for the database's commit, so that the restart replays little
	return f.restart(ctx)
}

func deleteKeys(ctx context.Context, f *injection) error {
	client, err := f.connect("root", f.target)
	if err == nil {
		_, err = client.Delete(ctx, bulk, clientv3.WithPrefix())
	}
	return err
}

// renewOnce makes the lease of writeKeys expire a known time from now.
func renewOnce(ctx context.Context, f *injection) error {
	client, err := f.connect("root", f.leader)
	if err == nil {
		_, err = client.KeepAliveOnce(ctx, bigLease)
	}
	return err
}

// openConnections takes all of the target's client connections, with a watch on each.
func openConnections(ctx context.Context, f *injection) error {
	for range 120 {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{f.Members[f.target].Client}, Logger: zap.NewNop()})
		if err != nil {
			return err
		}
		f.opened = append(f.opened, client)
		f.running.Go(func() error {
			for range client.Watch(ctx, "/quiet") { // until ctx ends
			}
			return nil
		})
	}
	return nil
}

func shakeHands(ctx context.Context, f *injection) error {
	selfSigned := credentials.NewTLS(&tls.Config{InsecureSkipVerify: true})
	f.loop(ctx, 8, 0, func(int) error { return f.connectAndGet(ctx, selfSigned) })
	return nil
}

// connectAndGet makes one call over a new connection to the additional listener.
func (f *injection) connectAndGet(ctx context.Context, security credentials.TransportCredentials) error {
	conn, err := grpc.NewClient(f.tlsAddress, grpc.WithTransportCredentials(security))
	if err != nil {
		return err
	}
	_, err = pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte(prefix)})
	return errors.Join(err, conn.Close())
}

// contendForKey makes clients update one key, each until its comparison succeeds.
func contendForKey(ctx context.Context, f *injection) error {
	client, err := f.connect("root", f.endpoints...)
	if err != nil {
		return err
	}
	const key, thinking = "/counter", 20 * time.Millisecond
	f.loop(ctx, 16, 0, func(int) error {
		for revision := int64(0); ; time.Sleep(thinking) {
			r, err := client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).
				Then(clientv3.OpPut(key, "x")).Else(clientv3.OpGet(key)).Commit()
			if err != nil || r.Succeeded {
				return err
			}
			revision = r.Responses[0].GetResponseRange().Kvs[0].ModRevision
		}
	})
	return nil
}

// writeList writes 8 MiB.
func writeList(ctx context.Context, f *injection) error {
	client, err := f.connect("root", f.leader)
	for i := 0; i < 128 && err == nil; i++ {
		_, err = client.Put(ctx, fmt.Sprint(bulk, i), strings.Repeat("x", 64<<10))
	}
	return err
}

// overThinLink returns the start of a client that repeats a call over a link of 32 Mbit/s.
func overThinLink(call func(context.Context, *clientv3.Client) error) func(context.Context, *injection) error {
	return func(ctx context.Context, f *injection) error {
		url, err := f.Links.Front("client", f.Members[f.target].Client)
		if err != nil {
			return err
		}
		f.Links.SetBandwidth("client", 4e6)
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, Logger: zap.NewNop()})
		if err != nil {
			return err
		}
		f.opened = append(f.opened, client)
		f.loop(ctx, 1, 0, func(int) error { return call(ctx, client) })
		return nil
	}
}

func list(ctx context.Context, client *clientv3.Client) error {
	_, err := client.Get(ctx, bulk, clientv3.WithPrefix())
	return err
}

func putLargeValue(ctx context.Context, client *clientv3.Client) error {
	_, err := client.Put(ctx, bulk, strings.Repeat("x", 1<<20))
	return err
}

func lockAndBackUp(ctx context.Context, f *injection) error {
	client, err := f.connect("root", f.target)
	if err != nil {
		return err
	}
	f.repeat(ctx, func() error {
		snapshot, err := client.Snapshot(ctx)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, snapshot)
		return errors.Join(err, snapshot.Close(), sleep.OrError(ctx, 2*time.Second))
	})
	return f.contend(ctx, client)
}
