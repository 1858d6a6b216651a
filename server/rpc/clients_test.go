package rpc

import (
	"strings"
	"testing"
	"time"

	"sluice/internal/loads"
	"sluice/stages/wire"
)

func TestOnlyARangeOrMuchDataCountsAsWork(t *testing.T) {
	guard, from, to := wire.Compare{Key: []byte("/lock")}, []byte("/a/"), []byte("/a0")
	list := []wire.RequestOp{{Range: &wire.RangeRequest{Key: from, RangeEnd: to}}}
	for name, c := range map[string]struct {
		call *call
		want string // the keys that it has worked on
	}{
		"a small put":      {&call{kind: callPut, put: wire.PutRequest{Key: from}, bytes: 32 << 10}, ""},
		"a large put":      {&call{kind: callPut, put: wire.PutRequest{Key: from}, bytes: 32<<10 + 1}, "/a/"},
		"a get":            {&call{kind: callRange, rng: wire.RangeRequest{Key: from}}, ""},
		"a list":           {&call{kind: callRange, rng: *list[0].Range}, "/a/"},
		"a large deletion": {&call{kind: callDelete, del: wire.DeleteRangeRequest{Key: from, RangeEnd: to}}, "/a/"},
		"a guarded key":    {&call{kind: callTxn, txn: wire.TxnRequest{Compare: []wire.Compare{guard}}}, ""},
		"a guarded list":   {&call{kind: callTxn, txn: wire.TxnRequest{Compare: []wire.Compare{guard}, Failure: list}}, "/a/"},
		"a compared range": {
			&call{kind: callTxn, txn: wire.TxnRequest{Compare: []wire.Compare{guard, {Key: from, RangeEnd: to}}}}, "/a/",
		},
	} {
		s := &Server{loads: loads.NewTracker()}
		c.call.trip.Work = time.Second
		s.countCall(t.Context(), c.call, 0, time.Second, nil)
		if got := s.loads.Standouts(time.Minute, 0).Work.Prefix; strings.Trim(got, `"`) != c.want {
			t.Errorf("%s: the work is on %s, want %q", name, got, c.want)
		}
	}
}
