//go:build long

package observe

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// A proposal that is sampled carries its trace context in its entry. To a real etcd among the members, leading or not,
// that is nothing: it applies the entry as the others do, and the trace has the spans of those.
func TestTracedBesideEtcd(t *testing.T) {
	tools := need.Oracle(t)
	program := testkit.Sluice(t)
	r := newReceiver(t)
	c := startOf(t, []string{program, program, tools.Etcd}, false, nil, func(p *process.Cluster) {
		for _, d := range p.Members[:2] {
			d.Extra = append(d.Extra, r.flags()...)
		}
	})
	asked, other, etcd := c.Members[0], c.Members[1], c.Members[2]
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	const puts = 20
	for i, leader := range []*process.Daemon{other, etcd} {
		c.lead(leader)
		id := ""
		for n := range puts {
			id = fmt.Sprintf("%032x", 1+puts*i+n)
			if _, err := c.clients[asked.Name].Put(traced(ctx, id, parent), fmt.Sprint("k/", i, "/", n), id); err != nil {
				t.Fatalf("put while %s leads: %v", leader.Name, err)
			}
		}
		of := map[bool]string{true: "leader", false: "follower"}[leader == other]
		_, spans := r.await(t, "a put's trace", func(trace string, spans []span) bool {
			return trace == id && has(spans, asked.Name, "etcdserverpb.KV/Put") && has(spans, other.Name, of)
		})
		checkTree(t, spans, parent)
		if names := instances(spans); !slices.Equal(names, []string{asked.Name, other.Name}) {
			t.Errorf("while %s leads: spans of %v", leader.Name, names)
		}
	}
	testkit.SameHashes(ctx, t, c.Members...)
	for _, d := range c.Members[:2] {
		if failed := scrape(t, d)[`sluice_trace_asked_total{outcome="failed"}`]; failed != 0 {
			t.Errorf("%s has asked somebody in vain %g times", d.Name, failed)
		}
	}
}
