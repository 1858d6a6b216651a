package propose

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// from is a put of a user on a connection.
func from(user, conn, key string, bytes int) *wire.Request {
	r := put(key, string(make([]byte, bytes)))
	r.Username, r.From = user, conn
	return r
}

// setShares puts rules in force.
func setShares(s *Stage, list ...Share) {
	l := *s.Limits()
	l.Shares = NewShares(list, l.Shares)
	s.SetLimits(l)
}

// refusal is how s refuses a request, nil if it lets it through.
func refusal(t *testing.T, s *Stage, r *wire.Request) *Refused {
	t.Helper()
	_, err := s.Propose(t.Context(), r, Client)
	var refused *Refused
	if err != nil && !errors.As(err, &refused) {
		t.Fatal(err)
	}
	return refused
}

// The first rule that matches decides; keys match by what they begin with, transactions by their first write. What has
// no rule, what a member asks itself and the system lane pass.
func TestFirstShareDecides(t *testing.T) {
	rules := NewShares([]Share{
		{Prefix: "/a/b/", Weight: 1}, {OfUser: true, User: "alice", Weight: 2}, {Prefix: "/a/", Weight: 3},
	}, nil)
	txn := func(ops ...wire.RequestOp) *wire.Request {
		return &wire.Request{Txn: &wire.TxnRequest{Failure: ops}, From: "conn"}
	}
	inner := wire.RequestOp{Txn: &wire.TxnRequest{Success: []wire.RequestOp{{Put: &wire.PutRequest{Key: []byte("/a/b/c")}}}}}
	read := wire.RequestOp{Range: &wire.RangeRequest{Key: []byte("/a/")}}
	for _, c := range []struct {
		r      *wire.Request
		weight int64 // 0: no rule
	}{
		{from("", "conn", "/a/b/", 1), 1}, {from("alice", "conn", "/a/b/c", 1), 1}, {from("alice", "conn", "/a/c", 1), 2},
		{from("bob", "conn", "/a/c", 1), 3}, {from("bob", "conn", "/a", 1), 0}, {from("alice", "", "/a/b/", 1), 0},
		{&wire.Request{DeleteRange: &wire.DeleteRangeRequest{Key: []byte("/a/x")}, From: "conn"}, 3},
		{txn(read, inner), 1}, {txn(read, wire.RequestOp{Delete: &wire.DeleteRangeRequest{Key: []byte("/a/")}}), 3},
		{txn(read), 0}, {&wire.Request{Compaction: &wire.CompactionRequest{}, From: "conn", Username: "alice"}, 2},
		{&wire.Request{Compaction: &wire.CompactionRequest{}, From: "conn"}, 0},
	} {
		rule := rules.match(c.r.Username, c.r.From, keyOf(c.r))
		if rule == nil && c.weight != 0 || rule != nil && rule.Weight != c.weight {
			t.Errorf("%+v of %q: %+v, want the rule of weight %d", c.r, c.r.Username, rule, c.weight)
		}
	}
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, func(c *Config) { c.Shares = []Share{{Prefix: "", RequestsPerSecond: 1}} })
		defer stop()
		f.onBatch = complete(s)
		s.Standing(leading)
		for range 3 {
			if _, err := s.Propose(t.Context(), from("", "conn", "k", 1), System); err != nil {
				t.Errorf("the system lane: %v", err)
			}
			if got := refusal(t, s, from("", "", "k", 1)); got != nil {
				t.Errorf("the member's own: %+v", got)
			}
		}
	})
}

// A rate lets a second's worth through at once, then as much as it says; a refusal says when there is room again. What
// was refused costs nothing, and a change of the rules forgets nothing.
func TestShareRates(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, nil)
		defer stop()
		f.onBatch = complete(s)
		s.Standing(leading)
		rule := Share{Prefix: "/p/", RequestsPerSecond: 10}
		setShares(s, rule)
		one := func() *Refused { return refusal(t, s, from("", "conn", "/p/k", 1000)) }
		for n := range 10 {
			if got := one(); got != nil {
				t.Fatalf("request %d: %+v", n, got)
			}
		}
		for range 100 {
			got := one()
			if got == nil || got.Gate != GateShareRequests || got.Limit != 10 || got.Share != "prefix=/p/" {
				t.Fatalf("above the rate: %+v", got)
			}
			if got.Reason != ErrTooManyRequests || got.Retry != retryMin {
				t.Errorf("the refusal: %+v", got)
			}
		}
		wait.Advance(100 * time.Millisecond)
		if got := one(); got != nil {
			t.Errorf("a tenth of a second later: %+v", got)
		}
		setShares(s, Share{OfUser: true, User: "u", Weight: 1}, rule)
		if one() == nil {
			t.Error("another rule beside it forgets what was used")
		}

		large := func() *Refused { return refusal(t, s, from("", "conn", "/p/k", 10_000)) }
		setShares(s, Share{Prefix: "/p/", BytesPerSecond: 1000}) // of which nothing was used yet
		if got := large(); got != nil {
			t.Errorf("one above the rate: %+v", got)
		}
		got := one()
		if got == nil || got.Gate != GateShareBytes || got.Limit != 1000 || got.Value < 1000 ||
			got.Retry < 9*time.Second || got.Retry > 10*time.Second {
			t.Fatalf("behind ten seconds' bytes: %+v", got)
		}
		wait.Advance(got.Retry)
		if got := one(); got != nil {
			t.Errorf("after the time that the refusal said: %+v", got)
		}
	})
}

// Beyond waiting-max requests are refused until one that waits has ended, whatever way.
func TestShareWaiting(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, nil)
		defer stop()
		var under []*raftpb.Entry
		f.onBatch = func(entries []*raftpb.Entry) { under = append(under, entries...) }
		s.Standing(leading)
		setShares(s, Share{OfUser: true, User: "u", WaitingMax: 2})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var all sync.WaitGroup
		for range 2 {
			all.Go(func() { _, _ = s.Propose(ctx, from("u", "conn", "k", 1), Client) })
		}
		synctest.Wait()
		if got := refusal(t, s, from("u", "conn", "k", 1)); got == nil || got.Gate != GateShareWaiting || got.Limit != 2 ||
			got.Value != 2 {
			t.Errorf("a third: %+v", got)
		}
		cancel()
		all.Wait()
		f.onBatch = complete(s)
		if got := refusal(t, s, from("u", "conn", "k", 1)); got != nil {
			t.Errorf("after their end: %+v", got)
		}
		complete(s)(under)
	})
}

// All that a rule of a weight matches takes turns as one client, with so much of what another gets.
func TestShareWeights(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, nil)
		defer stop()
		l := *s.Limits()
		l.FlightBytes = 20 << 10
		s.SetLimits(l)
		setShares(s, Share{Prefix: "heavy/", Weight: 300}, Share{Prefix: "light/", Weight: 50})
		under := make(chan []*raftpb.Entry, 1000)
		f.onBatch = func(entries []*raftpb.Entry) { under <- entries }
		const each = 400
		done := map[string]int{}
		var mu sync.Mutex
		var all sync.WaitGroup
		for n := range each {
			for _, key := range []string{"heavy/", "light/", "plain/"} {
				conn := "conn"
				if key != "plain/" {
					conn = fmt.Sprint("conn ", n) // many connections have one share
				}
				all.Go(func() {
					if _, err := s.Propose(t.Context(), from("", conn, key, 10_000), Client); err != nil {
						t.Error(err)
					}
					mu.Lock()
					done[key]++
					mu.Unlock()
				})
			}
		}
		synctest.Wait()
		s.Standing(leading)
		var then map[string]int
		for total := 0; total < 3*each; {
			synctest.Wait()
			for len(under) > 0 {
				entries := <-under
				total += len(entries)
				complete(s)(entries)
			}
			synctest.Wait()
			if then == nil && done["heavy/"] >= 300 { // all three have waited all the time
				then = map[string]int{"light/": done["light/"], "plain/": done["plain/"]}
			}
		}
		all.Wait()
		if p, l := then["plain/"], then["light/"]; p < 85 || p > 115 || l < 35 || l > 65 {
			t.Errorf("while 300 went with weight 300, %d went without and %d with weight 50", p, l)
		}
	})
}

func TestARuleWithOnlyAQuotaDoesNotHideLaterRules(t *testing.T) {
	list := []Share{{Prefix: "/a/", KeysMax: 1}, {Prefix: "/b/", KeysMax: 1, Weight: 2}, {Prefix: "/", Weight: 3}}
	rules := NewShares(list, nil)
	for key, want := range map[string]int64{"/a/k": 3, "/b/k": 2} {
		if _, weight := rules.Turn("", "conn", []byte(key)); weight != want {
			t.Errorf("%s has weight %d, want %d", key, weight, want)
		}
	}
	if !rules.HasQuota() || len(rules.List()) != len(list) || NewShares(list[2:], nil).HasQuota() {
		t.Errorf("the rules are %+v", rules.List())
	}
}
