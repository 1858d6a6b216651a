//go:build integration || long

package soak

import (
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	ledgerPrefix            = "/ledger/"
	ledgerKeys, ledgerBatch = 1000, 10
)

// ledger has the expected values of the keys that outlive a window.
type ledger map[string]string

// write records the nth batch, which replaces the oldest one, and returns its puts.
func (l ledger) write(n int) (puts []clientv3.Op) {
	for i := n * ledgerBatch; i < (n+1)*ledgerBatch; i++ {
		key := fmt.Sprint(ledgerPrefix, i%ledgerKeys)
		l[key] = fmt.Sprintf("%-400d", i)
		puts = append(puts, clientv3.OpPut(key, l[key]))
	}
	return puts
}

func (l ledger) verify(stored []*mvccpb.KeyValue) error {
	if len(stored) != len(l) {
		return fmt.Errorf("the ledger has %d keys, want %d", len(stored), len(l))
	}
	for _, kv := range stored {
		if want := l[string(kv.Key)]; string(kv.Value) != want {
			return fmt.Errorf("%s is %q, want %q", kv.Key, kv.Value, want)
		}
	}
	return nil
}

func TestLedgerNoticesALostWrite(t *testing.T) {
	l := ledger{}
	var stored []*mvccpb.KeyValue
	for _, put := range l.write(0) {
		stored = append(stored, &mvccpb.KeyValue{Key: put.KeyBytes(), Value: put.ValueBytes()})
	}
	if err := l.verify(stored); err != nil {
		t.Error(err)
	}
	if l.verify(stored[1:]) == nil {
		t.Error("a lost key passes")
	}
	l.write(ledgerKeys / ledgerBatch)
	if len(l) != len(stored) || l.verify(stored) == nil {
		t.Error("a lost overwrite passes")
	}
}
