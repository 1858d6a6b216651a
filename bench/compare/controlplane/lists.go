package controlplane

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"sluice/bench/compare"
	"sluice/bench/load/loop"
	"sluice/bench/report/term"
	"sluice/bench/stats"
)

const (
	listsDuration = 15 * time.Second
	writeInterval = 20 * time.Millisecond
	// The pause between two lists is random, and longer than writeInterval, so that the revision has moved.
	listPauseMin, listPauseMax = 20 * time.Millisecond, 40 * time.Millisecond
	warmUpLists                = 10
)

// layout is the number of members, and how many of them the API server uses. A single endpoint is a follower if there
// is one, as for most of kubeadm's API servers.
type layout struct{ members, endpoints int }

// ListsAbout is the help text of compare lists.
const ListsAbout = `Measures consistent lists through kube-apiserver, on Sluice and on etcd 3.7.4. The runs of ` +
	`--pairs are pooled. Needs Linux. See go doc ./bench/compare/controlplane.`

// Lists is the command compare lists.
func Lists(c *compare.Comparison) {
	o := parse(c, listsDuration)
	for _, l := range []layout{{1, 1}, {3, 1}, {3, 3}} {
		name := term.Count(l.members, "member") + ", " + term.Count(l.endpoints, "endpoint")
		c.Compare(compare.Row{Name: name, Cluster: kubeadm(l.members), Script: func(t *compare.Trial) {
			var latencies stats.Histogram
			t.Check(o.startSecured(t, t.Targets[l.members-l.endpoints:]).listBesideWrites(t, o.duration, &latencies))
			t.AddCount("lists", latencies.Count())
			t.AddQuantile("median, ms", &latencies, 0.5)
			t.AddQuantile("p99, ms", &latencies, 0.99)
		}})
	}
}

// listBesideWrites lists config maps, which do not change, while a secret is updated.
func (p *plane) listBesideWrites(ctx context.Context, duration time.Duration, latencies *stats.Histogram) error {
	const namespaces, namespace = "/api/v1/namespaces", "/api/v1/namespaces/lists"
	for _, path := range []string{namespaces, namespace + "/configmaps", namespace + "/secrets"} {
		if err := p.send(ctx, http.MethodPost, path, `{"metadata":{"name":"lists"}}`); err != nil {
			return err
		}
	}
	p.spawn(func() error {
		updates := loop.Plan{Rate: 1 / writeInterval.Seconds(), InFlight: 1}
		return updates.Run(ctx, func(ctx context.Context, c loop.Call) error {
			return p.send(ctx, http.MethodPatch, namespace+"/secrets/lists", fmt.Sprintf(`{"stringData":{"n":"%d"}}`, c.N))
		}, nil)
	})
	list := func(ctx context.Context, _ loop.Call) error {
		return p.send(ctx, http.MethodGet, namespace+"/configmaps", "")
	}
	pause := func(loop.Outcome) { time.Sleep(listPauseMin + rand.N(listPauseMax-listPauseMin)) }
	if err := (loop.Plan{InFlight: 1, Calls: warmUpLists}).Run(ctx, list, pause); err != nil {
		return err
	}
	return loop.Plan{InFlight: 1, Until: time.Now().Add(duration)}.Run(ctx, list, func(o loop.Outcome) {
		latencies.Record(o.Latency().Nanoseconds())
		pause(o)
	})
}
