//go:build integration || long

package observe

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice/bench/process"
)

const (
	trace  = "0af7651916cd43dd8448eb211c80319c"
	parent = "b7ad6b7169203331"
)

// A put and a linearizable read that were sent to a follower are one tree each, of the spans of
// three members; a client that names no trace gets one. The export goes over TLS.
func TestOneTree(t *testing.T) {
	r := newReceiver(t)
	c := start(t, false, r.flags("--distributed-tracing-sampling-rate=1000000"), nil)
	leader, followers := c.roles()
	asked := followers[0]
	client := c.clients[asked.Name]
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()

	if _, err := client.Put(traced(ctx, trace, parent), "k", "v"); err != nil {
		t.Fatal(err)
	}
	whole := func(spans []span) bool {
		return len(instances(spans)) == 3 && has(spans, leader.Name, "leader") && has(spans, followers[1].Name, "follower") &&
			has(spans, asked.Name, "etcdserverpb.KV/Put")
	}
	_, spans := r.await(t, "the put's trace", func(id string, spans []span) bool { return id == trace && whole(spans) })
	checkTree(t, spans, parent)
	for _, name := range []string{"queue", "propose", "forward", "replicate", "fsync", "apply", "reply"} {
		if !has(spans, asked.Name, name) {
			t.Errorf("no %s of the member that was asked", name)
		}
	}
	for _, d := range []*process.Daemon{leader, followers[1]} {
		for _, name := range []string{"fsync", "apply"} {
			if !has(spans, d.Name, name) {
				t.Errorf("no %s of %s", name, d.Name)
			}
		}
	}
	checkRoot(t, spans)

	read := strings.Replace(trace, "0af", "1bf", 1)
	if _, err := client.Get(traced(ctx, read, parent), "k"); err != nil {
		t.Fatal(err)
	}
	_, spans = r.await(t, "the read's trace", func(id string, spans []span) bool {
		return id == read && wholeRead(spans, asked, leader, followers)
	})
	checkTree(t, spans, parent)
	for _, name := range []string{"barrier", "round", "read", "reply"} {
		if !has(spans, asked.Name, name) {
			t.Errorf("no %s of the member that was asked to read", name)
		}
	}

	if _, err := c.clients[leader.Name].Get(ctx, "k"); err != nil {
		t.Fatal(err)
	}
	_, spans = r.await(t, "the trace of a read at the leader", func(_ string, spans []span) bool {
		return wholeRead(spans, leader, leader, followers)
	})
	checkTree(t, spans, "")

	untraced, err := client.Put(ctx, "without", "trace")
	if err != nil {
		t.Fatal(err)
	}
	revision := fmt.Sprintf("(%d)", untraced.Header.Revision)
	_, spans = r.await(t, "a trace of the server's own", func(_ string, spans []span) bool {
		return whole(spans) && slices.ContainsFunc(spans, func(s span) bool { return s.attributes["mvcc.revision"] == revision })
	})
	checkTree(t, spans, "")
}

// wholeRead says whether spans have every member's part of a linearizable read. A follower's needs only the leader.
func wholeRead(spans []span, asked, leader *process.Daemon, followers []*process.Daemon) bool {
	confirmed := has(spans, leader.Name, "leader")
	if asked == leader {
		confirmed = has(spans, leader.Name, "quorum") &&
			has(spans, followers[0].Name, "heartbeat") && has(spans, followers[1].Name, "heartbeat")
	}
	return confirmed && has(spans, asked.Name, "etcdserverpb.KV/Range")
}

func checkRoot(t *testing.T, spans []span) {
	t.Helper()
	i := slices.IndexFunc(spans, func(s span) bool { return s.parent == parent })
	if i < 0 {
		t.Fatal("no root")
	}
	for key, want := range map[string]string{
		"rpc.system.name": "grpc", "rpc.method": "etcdserverpb.KV/Put", "server.address": "127.0.0.1",
		"rpc.response.status_code": "OK",
	} {
		if got := spans[i].attributes[key]; got != want {
			t.Errorf("%s is %q, want %q", key, got, want)
		}
	}
}
