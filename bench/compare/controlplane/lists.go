package controlplane

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"sluice/bench/command/host"
	"sluice/bench/compare"
	"sluice/bench/launch"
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

const listsAbout = `Measures consistent lists through kube-apiserver, on Sluice and on etcd 3.7.4. The runs of ` +
	`--pairs are pooled. Needs Linux. See go doc ./bench/compare/controlplane.`

// Lists is the command compare lists.
func Lists(ctx context.Context, h host.Host, args []string) error {
	c, f := compare.New(h, "lists", listsAbout)
	o := options{Comparison: c, duration: listsDuration}
	servers, err := o.parse(f, args, "json")
	if err != nil {
		return err
	}
	printRow := c.Out.Stream(term.Table{
		Head: []string{"members", "endpoints", "server", "lists", "median, ms", "p99, ms"}, Keys: 3,
	}, 7, 9, 16, 6, 10, 10)
	for _, l := range []layout{{1, 1}, {3, 1}, {3, 3}} {
		latencies := map[string]*stats.Histogram{}
		for _, s := range servers {
			latencies[s.Name] = new(stats.Histogram)
		}
		for _, order := range stats.Rounds(o.Pairs, servers...) {
			for _, s := range order {
				if err := o.measureLists(ctx, s, l, latencies[s.Name]); err != nil {
					return fmt.Errorf("lists on %s: %w", s.Name, err)
				}
			}
		}
		row := func(name, lists string, of func(quantile float64) float64) {
			printRow(fmt.Sprint(l.members), fmt.Sprint(l.endpoints), name, lists,
				fmt.Sprintf("%.3f", of(0.5)), fmt.Sprintf("%.3f", of(0.99)))
		}
		millis := func(s launch.Server, q float64) float64 { return float64(latencies[s.Name].Quantile(q)) / 1e6 }
		for _, s := range servers {
			row(s.Name, fmt.Sprint(latencies[s.Name].Count()), func(q float64) float64 { return millis(s, q) })
		}
		for _, s := range servers[1:] {
			row("Sluice / "+s.Name, "", func(q float64) float64 { return millis(servers[0], q) / millis(s, q) })
		}
	}
	c.Out.Linef("No call failed.") // one would have ended the run
	return c.Out.Err()
}

// measureLists lists config maps, which do not change, while a secret is updated.
func (o *options) measureLists(ctx context.Context, s launch.Server, l layout, latencies *stats.Histogram) error {
	return withStore(ctx, o.Config(s, l.members), func(st store) error {
		endpoints := st.Members
		if l.endpoints < l.members && endpoints[0] == st.FirstLeader {
			endpoints = endpoints[1:]
		}
		return withPlane(ctx, o.kubernetes, st, endpoints[:l.endpoints], func(ctx context.Context, p *plane) error {
			return p.listBesideWrites(ctx, o.duration, latencies)
		})
	})
}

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
