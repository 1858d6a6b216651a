package embed_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/server/embed"
)

// This example starts three members on free ports and uses them through the etcd client.
func Example() {
	check := func(err error) {
		if err != nil {
			log.Panic(err)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp("", "sluice-example")
	check(err)
	defer func() { check(os.RemoveAll(dir)) }()

	cluster, err := embed.StartCluster(ctx,
		embed.Config{DataDir: filepath.Join(dir, "1")},
		embed.Config{DataDir: filepath.Join(dir, "2")},
		embed.Config{DataDir: filepath.Join(dir, "3")},
	)
	check(err)
	defer func() { check(cluster.Close()) }()
	check(cluster.WaitReady(ctx))

	client, err := clientv3.New(clientv3.Config{Endpoints: cluster.ClientURLs()})
	check(err)
	defer func() { _ = client.Close() }()
	_, err = client.Put(ctx, "greeting", "hello")
	check(err)
	got, err := client.Get(ctx, "greeting")
	check(err)
	list, err := client.MemberList(ctx)
	check(err)
	fmt.Printf("%s from %d members\n", got.Kvs[0].Value, len(list.Members))
	// Output: hello from 3 members
}
