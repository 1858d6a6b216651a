package member

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tracing"
	"sluice/tracing/tracer"
)

// gathered keeps the spans of a whole cluster.
type gathered struct {
	mu    sync.Mutex
	spans []tracing.Span
}

func (*gathered) Room() bool { return true }

func (g *gathered) Export(spans []tracing.Span) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.spans = append(g.spans, spans...)
}

// names checks that all spans hang under one root, or a flush's, and returns their names.
func (g *gathered) names(t *testing.T) (names []string) {
	t.Helper()
	g.mu.Lock()
	defer g.mu.Unlock()
	ids, roots := map[[8]byte]bool{}, 0
	for _, s := range g.spans {
		ids[s.ID] = true
	}
	for _, s := range g.spans {
		if s.Parent == [8]byte{} {
			if s.Name != "flush" {
				roots++
			}
		} else if !ids[s.Parent] {
			t.Errorf("%s hangs under nothing", s.Name)
		}
		if s.Start > s.End {
			t.Errorf("%s ends before it starts", s.Name)
		}
		names = append(names, s.Name)
	}
	if roots != 1 {
		t.Errorf("%d roots", roots)
	}
	slices.Sort(names)
	return names
}

// TestTraceAcrossMembers: a slow write that was sent to a follower is told of with the parts of all members, which
// are asked over the members' own network; so is a read.
func TestTraceAcrossMembers(t *testing.T) {
	all := &gathered{}
	var tracers []*tracer.Tracer
	change := func(cfg *Config) {
		cfg.Tracer = tracer.NewTracer(tracer.Config{
			Name: cfg.Name, Slow: time.Nanosecond, Exporter: all, Beat: cfg.Heartbeat,
		})
		tracers = append(tracers, cfg.Tracer)
	}
	inCluster(t, 3, change, func(t *testing.T, c *cluster) {
		defer func() { tracers, all.spans = nil, nil }()
		var wait sync.WaitGroup
		defer wait.Wait()
		for _, x := range tracers {
			wait.Go(func() { _ = x.Run(context.Background()) })
			defer x.Close()
		}
		leader := c.leader()
		i := c.followers()[0]
		follower, tracer := c.members[i], tracers[i]

		trip := tracing.Trip{Method: "/etcdserverpb.KV/Put", Arrived: tracing.Clock()}
		r := &wire.Request{Put: &wire.PutRequest{Key: []byte("k"), Value: []byte("v")}, Trip: &trip}
		if result, err := follower.Propose(t.Context(), r, propose.Client); err != nil || result.Err != nil {
			t.Fatal(err, result.Err)
		}
		trip.Ended = tracing.Clock()
		tracer.Finish(&trip)
		time.Sleep(2 * time.Second)
		records := tracer.Slow()
		if len(records) != 1 || records[0].Index == 0 || records[0].Blame == "" || records[0].Where == "" {
			t.Fatalf("records %+v", records)
		}
		var sum time.Duration
		for _, p := range records[0].Parts {
			sum += p.Took
		}
		if sum != records[0].Took {
			t.Errorf("parts of %v take %v", records[0].Took, sum)
		}
		names := strings.Join(all.names(t), " ")
		for _, want := range []string{"etcdserverpb.KV/Put", "forward", "leader", "follower", "quorum", "flush"} {
			if !strings.Contains(names, want) {
				t.Errorf("no %s among %s", want, names)
			}
		}
		if n := strings.Count(names, "follower"); n != 1 {
			t.Errorf("%d other followers in %s", n, names)
		}

		all.spans = nil
		read := tracing.Trip{Method: "/etcdserverpb.KV/Range", Arrived: tracing.Clock()}
		if err := follower.Barrier(t.Context(), &read); err != nil {
			t.Fatal(err)
		}
		read.Read = tracing.Clock()
		read.Ended = tracing.Clock()
		tracer.Finish(&read)
		time.Sleep(2 * time.Second)
		names = fmt.Sprint(all.names(t))
		for _, want := range []string{"barrier", "round", "leader"} {
			if !strings.Contains(names, want) {
				t.Errorf("no %s among %s, leader m%d", want, names, leader+1)
			}
		}
	})
}
