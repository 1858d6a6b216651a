//go:build integration || long

package scenarios

import (
	"encoding/json"
	"slices"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/internal/sleep"
	"sluice/server/features/diagnosis/incidents"
	"sluice/server/features/diagnosis/statuspage"
	"sluice/tests/testkit"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/simtcp"
	"sluice/tests/testkit/wait"
)

func (s *scene) history() (t incidents.Timeline) {
	page, err := s.host.Get(s.t.Context(), s.members[0].ClientURL+statuspage.IncidentsPath+"?since=1h", "")
	testkit.Check(s.t, err)
	testkit.Check(s.t, json.Unmarshal(page, &t))
	return t
}

// serveApplication keeps a lease alive and puts ten times a second, through all members, until the test ends.
func (s *scene) serveApplication() {
	var endpoints []string
	for _, m := range s.members {
		endpoints = append(endpoints, m.ClientURL)
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialOptions: s.host.DialOptions(), Logger: zap.NewNop()})
	testkit.Check(s.t, err)
	ctx := s.t.Context()
	lease, err := client.Grant(ctx, 10)
	testkit.Check(s.t, err)
	renewals, err := client.KeepAlive(ctx, lease.ID)
	testkit.Check(s.t, err)
	var running sync.WaitGroup
	running.Go(func() {
		for range renewals {
		}
	})
	running.Go(func() {
		for sleep.For(ctx, 100*time.Millisecond) {
			if _, err := client.Put(ctx, "k", "", clientv3.WithLease(lease.ID)); err != nil && ctx.Err() == nil {
				s.t.Errorf("a put has failed: %v", err)
			}
		}
	})
	s.t.Cleanup(func() {
		_ = client.Close() // it returns the error of its context
		running.Wait()
	})
}

func TestRollingRestartIsNoIncidentButACrashIs(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := startScene(t, quietPlan())
		s.serveApplication()
		wait.Advance(45 * time.Second)
		for i, m := range s.leaderFirst() {
			s.stop(m)
			wait.Advance([]time.Duration{time.Second, 25 * time.Second, 8 * time.Second}[i])
			s.up()
			wait.Advance(10 * time.Second)
		}
		wait.Advance(time.Minute)
		if h := s.history(); len(h.Incidents) > 0 || len(h.Points) < 2 {
			t.Fatalf("after a rolling restart: %+v\n%+v", h.Incidents, h.Events)
		}
	})
	bubble.Test(t, func(t *testing.T) {
		s := startScene(t, quietPlan())
		wait.Advance(15 * time.Second)
		m := s.leader()
		m.kill()
		wait.Advance(8 * time.Second)
		s.up()
		wait.Advance(time.Minute)
		if in := s.history().Incidents; len(in) != 1 || !slices.Equal(in[0].Members, []string{m.Name}) {
			t.Errorf("after a crash of %s: %+v", m.Name, in)
		}
	})
}

func TestBrokenLinkIsOneIncidentThatNamesBothEnds(t *testing.T) {
	for _, second := range []time.Duration{30, 54, 58} { // of the minute, at which the link breaks
		bubble.Test(t, func(t *testing.T) {
			s := startScene(t, quietPlan())
			wait.Advance(15 * time.Second)
			wait.Advance(time.Until(time.Now().Add(time.Minute - second*time.Second).Truncate(time.Minute).Add(second * time.Second)))
			ends := s.leaderFirst()[1:]
			heal := s.net.Impair(ends[0].Addr, ends[1].Addr, simtcp.Fault{Cut: true})
			wait.Advance(30 * time.Second)
			heal()
			wait.Advance(time.Minute)
			want := slices.Sorted(slices.Values([]string{ends[0].Name, ends[1].Name}))
			if in := s.history().Incidents; len(in) != 1 || in[0].Cause != "link" || !slices.Equal(in[0].Members, want) {
				t.Errorf("from second %d: got %+v", second, in)
			}
		})
	}
}
