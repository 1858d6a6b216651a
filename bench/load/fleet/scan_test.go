package fleet

import (
	"errors"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// split encodes a message into buffers of the given size.
func split(t *testing.T, m proto.Message, size int) (buffers mem.BufferSlice) {
	t.Helper()
	data, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	for part := range slices.Chunk(data, size) {
		buffers = append(buffers, mem.SliceBuffer(part))
	}
	return buffers
}

func TestScannersReadAcrossBuffers(t *testing.T) {
	values := newCorpus()
	kv := func(key string, revision int64, s stamp) *mvccpb.KeyValue {
		return &mvccpb.KeyValue{Key: []byte(key), ModRevision: revision, Value: values.appendValue(nil, Leases, 0, s)}
	}
	list := &pb.RangeResponse{
		Header: &pb.ResponseHeader{Revision: 9}, More: true, Count: 300,
		Kvs: []*mvccpb.KeyValue{kv("first", 1, stamp{}), kv("last", 2, stamp{})},
	}
	events := &pb.WatchResponse{Events: []*mvccpb.Event{
		{Kv: kv("a", 500, stamp{7, 2}), PrevKv: kv("a", 3, stamp{1, 1})},
		{Type: mvccpb.Event_DELETE, Kv: &mvccpb.KeyValue{ModRevision: 501}, PrevKv: kv("b", 4, stamp{1, 1})},
	}}
	for _, size := range []int{1, 7, 1 << 14} {
		var p chunks
		err := codec{}.Unmarshal(split(t, &pb.RangeStreamResponse{RangeResponse: list}, size), &p)
		if err != nil || p.keys != 2 || p.count != 300 || !p.more || string(p.lastKey) != "last" {
			t.Errorf("buffers of %d: %+v, %v", size, p, err)
		}
		var d delivery
		err = codec{}.Unmarshal(split(t, events, size), &d)
		if err != nil || d.revision != 501 || !slices.Equal(d.stamps, []stamp{{7, 2}}) {
			t.Errorf("buffers of %d: %+v, %v", size, d, err)
		}
	}
	if err := (codec{}).Unmarshal(split(t, list, 100)[:3], new(page)); !errors.Is(err, errMalformed) {
		t.Errorf("a truncated response gave %v", err)
	}
}
