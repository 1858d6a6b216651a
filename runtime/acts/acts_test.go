package acts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/internal/event"
	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func deleted(prefix string, n int) (changes []wire.Event) {
	for i := range n {
		changes = append(changes, wire.Event{Type: wire.EventDelete, Key: fmt.Append(nil, prefix, i), Rev: 8})
	}
	return changes
}

// shown passes a request through a Witness, and returns the text and the command of its event.
func shown(w *Witness, r *wire.Request, changes []wire.Event) (out string) {
	w.Events = new(event.Log)
	w.Proposing(r)
	w.Executed(r, changes, nil)
	for _, e := range w.Events.Recent(time.Hour) {
		out += strings.TrimSpace(e.On("m1").ForReader(false).Text + " " + e.Command)
	}
	return out
}

func between(key, end string) *wire.DeleteRangeRequest {
	return &wire.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte(end)}
}

func either(success, failure *wire.DeleteRangeRequest) *wire.TxnRequest {
	return &wire.TxnRequest{Success: []wire.RequestOp{{Delete: success}}, Failure: []wire.RequestOp{{Delete: failure}}}
}

func TestDeletionHasACommandOnlyIfItIsExact(t *testing.T) {
	const (
		tail = " --only-deleted --to-revision 7"
		none = "At revision 8, h deleted 100 keys under /a/x/."
	)
	long := strings.Repeat("k", commandBytesMax)
	for want, r := range map[string]wire.Request{
		"h deleted 100 keys under /a/. sluice revert --prefix /a/" + tail: {DeleteRange: between("/a/", "/a0")},
		`h deleted 100 keys. sluice revert --prefix '""'` + tail:          {DeleteRange: between("\x00", "\x00")},
		"h deleted 100 keys under /a/x/. sluice revert --prefix /a/x/" + tail: {
			Txn: either(between("/a/", "/a0"), between("/a/x/", "/a/x0")),
		},
		none:        {DeleteRange: between("/a/", "\x00")},
		none + "  ": {Txn: either(between("/a/", "/a0"), between("/a/b", "/a/y"))},
	} {
		r.Caller.Host = "h"
		if got := shown(new(Witness), &r, deleted("/a/x/", manyKeys)); got != strings.TrimSpace(want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := shown(new(Witness), &r, deleted("/a/x/", manyKeys-1)); got != "" {
			t.Errorf("a small deletion: %q", got)
		}
	}
	got := shown(new(Witness), &wire.Request{DeleteRange: between(long+"/", long+"0")}, deleted(long+"/", manyKeys))
	if strings.Contains(got, "revert") || len(got) > commandBytesMax {
		t.Errorf("a long prefix: %q", got)
	}
}

func TestSmallRevocationIsAnEventOnlyOnANewerConnection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w, before := new(Witness), time.Now()
		wait.Advance(time.Second)
		shown(w, &wire.Request{Other: &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 1}}}, nil)
		wait.Advance(time.Second)
		revoke := func(from wire.Caller, keys int, want string) {
			t.Helper()
			r := &wire.Request{Caller: from, Other: &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 1}}}
			if got := shown(w, r, deleted("/lock/", keys)); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		holder, other := wire.Caller{Host: "h", Connected: before}, wire.Caller{Host: "o", Connected: time.Now()}
		revoke(holder, 1, "")
		revoke(holder, 1000, "h revoked the lease 0000000000000001, which deleted 1,000 keys under /lock/.")
		revoke(other, 0, "")
		revoke(other, 1, "o revoked the lease 0000000000000001, which deleted 1 key, /lock/0.")
		revoke(wire.Caller{}, 1, "")
		revoke(wire.Caller{}, 100, "The lease 0000000000000001 expired, which deleted 100 keys under /lock/.")
		wait.Advance(time.Minute)
		revoke(other, 1, "") // it may be a holder that has reconnected
	})
}

func TestOnlyTheProposerReportsACompaction(t *testing.T) {
	w, r := new(Witness), &wire.Request{Compaction: &wire.CompactionRequest{Revision: 5}}
	if got := shown(w, r, nil); got != "The automatic compaction of m1 compacted up to revision 5." {
		t.Error(got)
	}
	w.Executed(r, nil, nil)
	if got := w.Events.Recent(time.Hour); len(got) != 1 {
		t.Errorf("after an entry that it has not proposed: %+v", got)
	}
}

func TestProposalsThatAreNeverAppliedAreForgotten(t *testing.T) {
	w := &Witness{Events: new(event.Log)}
	for id := range uint64(5 * proposalsMax) {
		w.Proposing(&wire.Request{ID: id, DeleteRange: between("a", "b")})
	}
	if _, found := w.take(4*proposalsMax - 1); !found || len(w.newer)+len(w.older) > 2*proposalsMax {
		t.Errorf("found: %t; it holds %d and %d", found, len(w.newer), len(w.older))
	}
}

func TestOrdinaryRequestsAllocateNothing(t *testing.T) {
	w, changes := &Witness{Events: new(event.Log)}, deleted("a", 1)
	requests := []*wire.Request{
		{Put: &wire.PutRequest{}}, {DeleteRange: between("a", "b")}, {Txn: either(between("a", ""), between("a", "b"))},
		{Other: &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 1}}},
		{Other: &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 1}}},
	}
	if n := testing.AllocsPerRun(1000, func() {
		for _, r := range requests {
			r.ID++
			w.Proposing(r)
			w.Executed(r, changes, nil)
		}
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestLeasesThatExpireTogetherAreOneEventButSteadyExpiriesAreNone(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var w Witness
		expire := func(leases int, gap time.Duration) (out string) {
			for i := range leases {
				r := &wire.Request{Other: &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 1}}}
				out += shown(&w, r, deleted(fmt.Sprint("/services/", i), 1))
				wait.Advance(gap)
			}
			return out
		}
		if got := expire(100, 2*time.Second) + expire(100, 0); got != "" {
			t.Errorf("steady expiries: %q", got)
		}
		wait.Advance(2 * time.Minute)
		if got := expire(50, 0); got != "At least 10 leases expired together, which deleted keys under /services/." {
			t.Errorf("a burst: %q", got)
		}
	})
}

func TestLeasesThatOneClientRevokesTogetherAreOneEvent(t *testing.T) {
	var w Witness
	got := ""
	for i := range 30 {
		r := &wire.Request{Other: &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 1}}}
		r.Caller.Host = "10.0.0.9"
		got += shown(&w, r, deleted(fmt.Sprint("/services/", i), 1))
	}
	if got != "10.0.0.9 revoked at least 10 leases at once, which deleted keys under /services/." {
		t.Errorf("got %q", got)
	}
}
