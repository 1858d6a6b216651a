package apply

import (
	"errors"
	"reflect"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/prototext"

	"sluice/stages/wire"
	"sluice/tests/testkit/buckets"
)

func TestUnawaitedWritesHaveTheSameEffectAndNoResponse(t *testing.T) {
	proposer, other := newBench(t, buckets.New(), 0, 0), newBench(t, buckets.New(), 0, 0)
	other.core.awaited = func(uint64) bool { return false }
	for _, text := range []string{
		`txn:{success:{request_put:{key:"a" value:"1"}} success:{request_put:{key:"b"}}}`,
		`txn:{success:{request_put:{key:"a" ignore_value:true prev_kv:true}} success:{request_range:{key:"a"}}}`,
		`txn:{success:{request_put:{key:"c"}} success:{request_range:{key:"a" revision:99}}}`,
		`txn:{success:{request_txn:{success:{request_delete_range:{key:"b" prev_kv:true}}}}}`,
		`delete_range:{key:"a" range_end:"z" prev_kv:true}`,
	} {
		var r pb.InternalRaftRequest
		if err := prototext.Unmarshal([]byte(text), &r); err != nil {
			t.Fatal(err)
		}
		result := func(b *bench) wire.Result { return b.apply(b.request(t, &r)).results[0] }
		want, got := result(proposer), result(other)
		if got.Body != nil || got.Revision != want.Revision || !errors.Is(got.Err, want.Err) {
			t.Errorf("%s: got %+v, want %+v without a body", text, got, want)
		}
		if !reflect.DeepEqual(other.store.TakeEvents(), proposer.store.TakeEvents()) {
			t.Errorf("%s: the events differ", text)
		}
	}
	if got, want := buckets.Dump(other.disk), buckets.Dump(proposer.disk); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
