package proxy

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestCancelledWatchersDoNotSuppressProgress(t *testing.T) {
	member := startMember(t)
	_, proxy := startProxy(t, member, nil)
	c := connect(t, member)
	old := put(t, c, "a", "0")
	now := put(t, c, "a", "1")
	if _, err := c.Compact(patient(t), now); err != nil {
		t.Fatal(err)
	}
	request := &pb.WatchRequest{
		RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}},
	}
	for name, address := range map[string]string{"member": member, "proxy": proxy} {
		t.Run(name, func(t *testing.T) {
			w := openWatch(t, address)
			expectProgress := func() {
				t.Helper()
				if r := w.next(); r.WatchId != -1 || r.Canceled || r.Header.Revision != now {
					t.Fatalf("got %v, want progress at revision %d", r, now)
				}
			}
			w.create(&pb.WatchCreateRequest{Key: []byte("b")})
			if r := w.create(&pb.WatchCreateRequest{Key: []byte("b"), RangeEnd: []byte("a")}); !r.Canceled {
				t.Fatalf("got %v, want the empty range refused", r)
			}
			for range 20 {
				w.create(&pb.WatchCreateRequest{Key: []byte("a"), StartRevision: old})
				w.send(request) // races with the cancellation, which must arrive first
				if r := w.next(); !r.Canceled || r.CompactRevision != now {
					t.Fatalf("got %v, want a cancellation for compaction", r)
				}
				expectProgress()
				w.send(request)
				expectProgress()
			}
		})
	}
}

func TestOneClientsPollingAndReadsNotifyNoOtherWatcher(t *testing.T) {
	member := startMember(t)
	_, proxy := startProxy(t, member, nil)
	c, polling, quiet := connect(t, proxy), openWatch(t, proxy), openWatch(t, proxy)
	create := &pb.WatchCreateRequest{Key: []byte("p/"), RangeEnd: []byte("p0"), ProgressNotify: true}
	polling.create(create)
	quiet.create(create)
	request := &pb.WatchRequest{
		RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}},
	}
	for range 30 {
		polling.send(request)
		if r := polling.next(); r.WatchId != -1 {
			t.Fatalf("got %v, want the response to the request", r)
		}
		put(t, c, "other", "v")
		if _, err := c.Get(patient(t), "p", clientv3.WithLimit(1)); err != nil {
			t.Fatal(err)
		}
	}
	put(t, c, "p/a", "v")
	if r := quiet.next(); len(r.Events) != 1 {
		t.Errorf("got %v before the event", r)
	}
}
