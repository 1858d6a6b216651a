//go:build integration || long

package mvcc

import (
	"bytes"
	"math"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/wire"
)

// withColdStore calls use with a view of scattered keys whose values are only on the disk.
func withColdStore(t *testing.T, valueBytes int, use func(*View)) {
	t.Helper()
	withChangedColdStore(t, valueBytes, func(*Store) {}, func(_ *Store, v *View) { use(v) })
}

func TestUncachedValuesAreNotFaultedInPageByPage(t *testing.T) {
	all := wire.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}
	for name, c := range map[string]struct {
		valueBytes int
		read       func(v *View, out Sink) error
	}{
		"list": {2500, func(v *View, out Sink) error { return v.Range(&all, out) }},
		"stream": {2500, func(v *View, out Sink) (err error) {
			for last, cursor := false, new(Cursor); !last && err == nil; {
				last, err = v.RangeChunk(&all, 0, cursor, 700, math.MaxInt64, out)
			}
			return err
		}},
		"gets": {10_000, func(v *View, out Sink) (err error) {
			for n := 0; n < coldKeys && err == nil; n++ {
				_, err = v.RangeOne(&wire.RangeRequest{Key: coldKey(n)}, math.MaxInt64, out)
			}
			return err
		}},
	} {
		var out buffer
		withColdStore(t, c.valueBytes, func(v *View) {
			if faults := majorFaults(t, func() { noErrors(t, c.read(v, &out)) }); faults > faultsMax {
				t.Errorf("%s: %d major faults for %d keys", name, faults, coldKeys)
			}
		})
		var got pb.RangeResponse
		if err := proto.Unmarshal(out, &got); err != nil || len(got.Kvs) != coldKeys {
			t.Fatalf("%s: %d keys, error %v", name, len(got.Kvs), err)
		}
		for n, kv := range got.Kvs {
			if !bytes.Equal(kv.Key, coldKey(n)) || !bytes.Equal(kv.Value, bytes.Repeat(kv.Key, c.valueBytes/len(kv.Key))) {
				t.Fatalf("%s: row %d has key %q or a wrong value", name, n, kv.Key)
			}
		}
	}
}
