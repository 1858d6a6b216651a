package rpc

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestOnlyARevisionReadOnTheWatchersConnectionNotifiesIt(t *testing.T) {
	s, ctx := newServer(t), within(t)
	conn := s.dial(t)
	own, other := pb.NewKVClient(conn), s.kv(t)
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	w, pods := &watcher{t, stream}, []byte("/pods")
	w.create(&pb.WatchCreateRequest{Key: []byte("/pods/"), RangeEnd: []byte("/pods0"), ProgressNotify: true})
	w.next()
	put := func(key string) int64 {
		r, err := own.Put(ctx, &pb.PutRequest{Key: []byte(key)})
		if err != nil {
			t.Fatal(err)
		}
		return r.Header.Revision
	}
	for name, c := range map[string]struct {
		kv       pb.KVClient
		read     *pb.RangeRequest
		notifies bool
	}{
		"as kube-apiserver":  {own, &pb.RangeRequest{Key: pods, Limit: 1}, true},
		"another connection": {other, &pb.RangeRequest{Key: pods, Limit: 1}, false},
		"a plain get":        {own, &pb.RangeRequest{Key: pods}, false},
		"an object":          {own, &pb.RangeRequest{Key: []byte("/pods/a"), Limit: 1}, false},
		"a list":             {own, &pb.RangeRequest{Key: pods, RangeEnd: []byte("/q"), Limit: 1}, false},
		"serializable":       {own, &pb.RangeRequest{Key: pods, Limit: 1, Serializable: true}, false},
		"an old revision":    {own, &pb.RangeRequest{Key: pods, Limit: 1, Revision: 1}, false},
	} {
		revision := put("/nodes/a")
		if _, err := c.kv.Range(ctx, c.read); err != nil {
			t.Fatal(err)
		}
		put("/pods/a")
		if c.notifies {
			if r := w.next(); len(r.Events) > 0 || r.Header.Revision != revision {
				t.Fatalf("%s: got %v, want a notification of revision %d", name, r, revision)
			}
		}
		if r := w.next(); len(r.Events) != 1 {
			t.Fatalf("%s: got %v, want the event", name, r)
		}
	}
}
