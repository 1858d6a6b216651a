//go:build long

package observe

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
)

func TestRenewalsAndLocksAreTraced(t *testing.T) {
	r := newReceiver(t)
	c := start(t, false, r.flags("--election-timeout=5000"), nil)
	leader, followers := c.roles()
	asked := followers[0]
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	id := func(prefix string) string { return prefix + trace[len(prefix):] }
	await := func(prefix, what string, whole func([]span) bool) []span {
		t.Helper()
		_, spans := r.await(t, what, func(trace string, spans []span) bool {
			return trace == id(prefix) && whole(spans) && connected(spans, parent)
		})
		checkTree(t, spans, parent)
		return spans
	}

	c.renew(traced(ctx, id("1"), parent), asked)
	c.renew(traced(ctx, id("2"), parent), leader)
	post(ctx, t, asked, id("3"), "/v3/lease/keepalive", fmt.Sprintf(`{"ID":%d}`, c.grant(asked)))
	post(ctx, t, asked, id("4"), "/v3/lock/lock", `{"name":"anNvbg=="}`)
	c.contend(traced(ctx, id("5"), parent), asked)

	forwarded := func(spans []span) bool { return wholeRenewal(spans, asked, leader) }
	await("1", "a forwarded renewal", forwarded)
	await("2", "a local renewal", func(spans []span) bool { return below(spans, leader, "expire", "lease_renew", keepAliveSpan) })
	await("3", "a renewal through the gateway", forwarded)
	await("4", "a lock through the gateway", func(spans []span) bool {
		return below(spans, asked, "lease_grant", lockSpan) && below(spans, asked, "txn", lockSpan)
	})
	lock := await("5", "a contended lock", func(spans []span) bool { return wholeLock(spans, asked, c.Members) })
	for _, s := range lock {
		if s.name == "wait" && s.took < lockHeld/2 {
			t.Errorf("the wait took %v, but the lock was held for %v", s.took, lockHeld)
		}
		if (s.name == "wait" || s.name == lockSpan) && s.attributes["sluice.kept"] != "sampled" {
			t.Errorf("%s was kept as %q", s.name, s.attributes["sluice.kept"])
		}
	}
}

// post calls the JSON gateway as part of a sampled trace.
func post(ctx context.Context, t *testing.T, d *process.Daemon, trace, path, body string) {
	t.Helper()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, d.Client+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("traceparent", "00-"+trace+"-"+parent+"-01")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	if text, err := io.ReadAll(response.Body); err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s %s %v", path, response.Status, text, err)
	}
}

func TestLateRenewalIsBlamedOnThePausedLeader(t *testing.T) {
	const pause = 800 * time.Millisecond
	c := start(t, false, []string{"--election-timeout=5000"}, prioritize)
	right(t, func() error {
		leader, followers := c.roles()
		lease := c.grant(followers[0])
		stop(t, leader)
		began := time.Now()
		time.AfterFunc(pause, func() { resume(t, leader) })
		if _, err := c.clients[followers[0].Name].KeepAliveOnce(t.Context(), lease); err != nil {
			t.Fatal(err)
		}
		v, err := c.verdict(followers[0], began, "LeaseKeepAlive")
		if err != nil {
			return err
		}
		return check(t, v, "leader", []string{leader.Name}, pause/2, "forward")
	})
}
