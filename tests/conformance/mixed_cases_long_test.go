//go:build long

package conformance

import (
	"fmt"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestWritesReturnResponsesOfHundredsOfMegabytes(t *testing.T) {
	t.Parallel()
	const keys, valueBytes, ranges = 270, 1 << 20, 90
	d := sluice(t, "--unsafe-no-fsync", "--election-timeout=30000") // the request timeout grows with it
	start(t, d)
	ctx, client, value := within(t, 3*time.Minute), connect(t, d), strings.Repeat("v", valueBytes)
	for i := range keys {
		if _, err := client.Put(ctx, fmt.Sprint("k", i), value); err != nil {
			t.Fatal(err)
		}
	}
	ops := []clientv3.Op{clientv3.OpPut("other", "v")}
	for range ranges {
		ops = append(ops, clientv3.OpGet("k", clientv3.WithPrefix(), clientv3.WithLimit(keys/ranges)))
	}
	txn, err := client.Txn(ctx).Then(ops...).Commit()
	if err != nil {
		t.Fatal(err)
	}
	if kvs := txn.Responses[ranges].GetResponseRange().Kvs; len(kvs) != keys/ranges || string(kvs[0].Value) != value {
		t.Errorf("the last range is incomplete: %d keys", len(kvs))
	}
	deleted, err := client.Delete(ctx, "k", clientv3.WithPrefix(), clientv3.WithPrevKV())
	if err != nil {
		t.Fatal(err)
	}
	if kvs := deleted.PrevKvs; len(kvs) != keys || string(kvs[keys-1].Value) != value {
		t.Errorf("the previous values are incomplete: %d keys", len(kvs))
	}
}
