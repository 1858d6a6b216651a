package proxy

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Live watchers that joined such a feed would get no event until it had read all of its history.
func TestFeedThatCatchesUpTakesNoOtherWatchers(t *testing.T) {
	const present = 10
	p, _ := startProxy(t, startMember(t), nil)
	f := &feed{hub: p.hub, ctx: t.Context(), established: make(chan struct{}), next: 2}
	p.hub.begun(f, &pb.ResponseHeader{Revision: present}, true)
	for revision := f.next; revision <= present; revision++ {
		err := f.pass([]*pb.WatchResponse{{
			Header: &pb.ResponseHeader{Revision: revision},
			Events: []*mvccpb.Event{{Kv: &mvccpb.KeyValue{Key: []byte("k"), ModRevision: revision}}},
		}})
		if err != nil || f.open() != (revision == present) {
			t.Fatalf("at revision %d of %d: open is %t, error %v", revision, present, f.open(), err)
		}
	}
}

func TestWatchersDoNotMoveToAFeedThatIsFarBehind(t *testing.T) {
	for lag, want := range map[int64]int{mergeLagMax: 1, mergeLagMax + 1: 2} {
		h := &hub{groups: map[string][]*feed{}}
		for _, next := range []int64{2 + lag, 2} {
			h.groups[""] = append(h.groups[""], &feed{hub: h, ctx: t.Context(), cancel: func() {}, next: next, live: true})
		}
		h.merge(h.groups[""][0])
		if h.feeds() != want {
			t.Errorf("%d revisions apart: %d feeds are left, want %d", lag, h.feeds(), want)
		}
	}
}
