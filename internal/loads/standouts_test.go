package loads

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice/internal/calls"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func TestStandoutsNameTheClientBehindEachAmountAndAreForgotten(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		tracker := NewTracker()
		vault, batch := calls.Client{Certificate: "vault", Host: "h"}, calls.Client{Certificate: "batch", Host: "h"}
		for i := range 3000 { // more light workers than a table holds
			tracker.Finish(&Call{Source: Source{vault, []byte("/vault/k")}, Load: Load{Requests: 1, Written: 10, Errors: 1}})
			tracker.Finish(&Call{Method: "Range", Source: Source{Client: calls.Client{Host: fmt.Sprint(i)}}, Work: workMin})
			if i%100 == 0 {
				tracker.Finish(&Call{
					Source: Source{batch, []byte("/ci/k")}, Load: Load{Requests: 1, Written: 200_000}, Method: "Txn",
					Address: fmt.Sprint("h:", i), Work: time.Second, Range: []byte("/big/"),
				})
			}
		}
		s := tracker.Standouts(time.Minute, 0)
		if w := s.Work; w.User != "CN=batch" || w.Client != "h:2900" || w.Prefix != `"/big/"` || w.Count != 30 {
			t.Errorf("the heaviest work is %+v", w)
		}
		if s.Writer != (Standout{Host: "h", User: "CN=batch", Prefix: "/ci/", Amount: 6e6, Calls: 30}) ||
			s.Errors.User != "CN=vault" || s.Errors.Prefix != "/vault/" {
			t.Errorf("got %+v", s)
		}
		s.Errors.Rule = "prefix=/vault/"
		if hidden := fmt.Sprint(s.WithoutKeys()); strings.Contains(hidden, "/") {
			t.Errorf("without keys: %s", hidden)
		}
		for range slotsMax {
			wait.Advance(slotSpan)
			tracker.rotate()
		}
		if s := tracker.Standouts(time.Minute, 0); s != (Standouts{}) {
			t.Errorf("a minute later: %+v", s)
		}
	})
}

func TestMinuteHasOnlyItsOwnCalls(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		tracker := NewTracker()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go tracker.Run(ctx, func(int64) bool { return true })
		wait.Advance(500 * time.Millisecond)
		for second := range 122 {
			tracker.call(Source{Client: calls.Client{Host: fmt.Sprint("minute ", second/60)}}, 0)
			wait.Advance(time.Second)
		}
		rows := tracker.Report(62500*time.Millisecond, 2500*time.Millisecond).Hosts.Rows
		if len(rows) != 1 || rows[0].Name != "minute 1" || !within(rows[0].Requests, 1, 0.01) {
			t.Errorf("got %+v", rows)
		}
	})
}
