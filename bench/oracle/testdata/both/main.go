// This program runs an embedded Sluice member beside an embedded etcd member, and takes a lock on each with the other's
// generated code. Its argument is a directory for their data.
package main

import (
	"context"
	"fmt"
	"log"
	"net/url"
	"os"
	"path/filepath"

	clientv3 "go.etcd.io/etcd/client/v3"
	etcd "go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"sluice/server/embed"
	"sluice/server/rpc/lockpb"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	ctx := context.Background()
	member := must(embed.Start(ctx, embed.Config{DataDir: filepath.Join(os.Args[1], "sluice")}))
	client := must(member.NewClient(clientv3.Config{}))
	first := must(v3lockpb.NewLockClient(client.ActiveConnection()).Lock(ctx,
		&v3lockpb.LockRequest{Name: []byte("sluice"), Lease: int64(must(client.Grant(ctx, 600)).ID)}))

	cfg, anyPort := etcd.NewConfig(), []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	cfg.Dir, cfg.EnableGRPCGateway = filepath.Join(os.Args[1], "etcd"), false
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = anyPort, anyPort
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = anyPort, anyPort
	cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	other := must(etcd.StartEtcd(cfg))
	client = must(clientv3.New(clientv3.Config{Endpoints: []string{other.Clients[0].Addr().String()}}))
	second := must(lockpb.NewLockClient(client.ActiveConnection()).Lock(ctx,
		&lockpb.LockRequest{Name: []byte("etcd"), Lease: int64(must(client.Grant(ctx, 600)).ID)}))

	fmt.Println(filepath.Dir(string(first.Key)), filepath.Dir(string(second.Key)))
}
