package controlplane

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"sluice/bench/load/loop"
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

// compareLists prints the latencies of consistent lists. With two servers, it adds the first's over the second's.
func (o *options) compareLists(ctx context.Context, servers ...server) error {
	const row = "%7d %9d  %-6s %6v %10.3f %10.3f\n"
	fmt.Println("members endpoints  server  lists median, ms    p99, ms")
	for _, l := range []layout{{1, 1}, {3, 1}, {3, 3}} {
		latencies := map[string]*stats.Histogram{}
		for _, s := range servers {
			latencies[s.Name] = new(stats.Histogram)
		}
		for _, order := range stats.Rounds(o.pairs, servers...) {
			for _, s := range order {
				if err := o.measureLists(ctx, s, l, latencies[s.Name]); err != nil {
					return fmt.Errorf("lists on %s: %w", s.Name, err)
				}
			}
		}
		var median, p99 []float64
		for i, s := range servers {
			h := latencies[s.Name]
			median, p99 = append(median, float64(h.Quantile(0.5))/1e6), append(p99, float64(h.Quantile(0.99))/1e6)
			fmt.Printf(row, l.members, l.endpoints, s.Name, h.Count(), median[i], p99[i])
		}
		if len(servers) == 2 {
			fmt.Printf(row, l.members, l.endpoints, "ratio", "", median[0]/median[1], p99[0]/p99[1])
		}
	}
	return nil
}

// measureLists lists config maps, which do not change, while a secret is updated.
func (o *options) measureLists(ctx context.Context, s server, l layout, latencies *stats.Histogram) error {
	return withStore(ctx, s, l.members, func(st store) error {
		leader, err := st.Leader(ctx)
		if err != nil {
			return err
		}
		endpoints := st.Members
		if l.endpoints < l.members && endpoints[0] == leader {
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
