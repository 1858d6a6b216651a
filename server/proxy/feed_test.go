package proxy

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Live watchers that joined such a feed would get no event until it had read all of its history.
func TestFeedThatCatchesUpTakesNoOtherWatchers(t *testing.T) {
	const present = 10
	p, _ := startProxy(t, startMember(t), nil)
	f := &feed{hub: p.hub, upstream: &upstream{}, established: make(chan struct{}), next: 2}
	p.hub.begun(f, &pb.ResponseHeader{Revision: present}, true)
	for revision := f.next; revision <= present; revision++ {
		r := &pb.WatchResponse{Header: &pb.ResponseHeader{Revision: revision}}
		f.take([]*response{{WatchResponse: r, count: 1, first: revision, last: revision}})
		if f.open() != (revision == present) {
			t.Fatalf("at revision %d of %d: open is %t", revision, present, f.open())
		}
	}
}

func TestWatchersDoNotMoveToAFeedThatIsFarBehind(t *testing.T) {
	for lag, want := range map[int64]int{mergeLagMax: 1, mergeLagMax + 1: 2} {
		h := newHub(t.Context(), nil, "", nil)
		for _, next := range []int64{2 + lag, 2} {
			u := &upstream{hub: h, cancel: func() {}}
			f := &feed{hub: h, upstream: u, established: make(chan struct{}), next: next, live: true}
			h.groups[""] = append(h.groups[""], f)
		}
		h.merge(h.groups[""][0])
		if h.feeds() != want {
			t.Errorf("%d revisions apart: %d feeds are left, want %d", lag, h.feeds(), want)
		}
	}
}
