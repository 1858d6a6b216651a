package proxy

import (
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

func TestWatcherGetsTheEncodedEventsFromItsStartOn(t *testing.T) {
	var events []*mvccpb.Event
	var data []byte
	header := &pb.ResponseHeader{Revision: 9}
	for _, revision := range []int64{3, 3, 5} {
		e := &mvccpb.Event{Type: mvccpb.Event_DELETE, Kv: &mvccpb.KeyValue{Key: []byte("k"), ModRevision: revision}}
		// Fields may come in any order, so the others lie between the events here.
		one := &pb.WatchResponse{Header: header, WatchId: 7, Fragment: true, Events: []*mvccpb.Event{e}}
		encoded, err := proto.Marshal(one)
		check(t, err)
		events, data = append(events, e), append(data, encoded...)
	}
	if _, err := parseResponse(slices.Clone(data[:len(data)-1]), ""); err == nil {
		t.Error("a truncated response was accepted")
	}
	r, err := parseResponse(data, "")
	check(t, err)
	for start, wanted := range map[int64][]*mvccpb.Event{3: events, 4: events[2:], 5: events[2:]} {
		m, got := r.messageFor(0, start), new(pb.WatchResponse)
		check(t, proto.Unmarshal(slices.Concat(m.data, m.own), got))
		if want := (&pb.WatchResponse{Header: header, Fragment: true, Events: wanted}); !proto.Equal(got, want) {
			t.Errorf("from %d: got %v, want %v", start, got, want)
		}
	}
	if m := r.messageFor(0, 6); m != nil {
		t.Errorf("got %v after the last event", m)
	}
}
