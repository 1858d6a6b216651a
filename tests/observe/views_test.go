//go:build integration || long

package observe

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"sluice/bench/process"
)

// expectation is where the time that a fault costs must stand, in every view of the request that it made slow.
type expectation struct {
	blame string
	where []string // the members that may be named
	extra time.Duration
	parts []string // of the request's way
	rises []series // by nine tenths of the extra time at least
	stays []series // rise by less than half of it
}

// series is one sum of a member's metrics, in seconds.
type series struct {
	of   *process.Daemon
	name string
}

const (
	fsyncs  = `sluice_stage_fsync_seconds_sum{stage="persist"}`
	applies = `sluice_stage_service_seconds_sum{stage="apply"}`
	quorums = `sluice_raft_quorum_seconds_sum`
	pauses  = `sluice_paused_seconds_sum`
)

// on is the same sum of several members.
func on(name string, of ...*process.Daemon) (list []series) {
	for _, d := range of {
		list = append(list, series{d, name})
	}
	return list
}

// acks is the time that the leader waited for what a follower says to have stored.
func (c *cluster) acks(leader, of *process.Daemon) series {
	c.t.Helper()
	id, err := c.ID(c.t.Context(), of)
	if err != nil {
		c.t.Fatal(err)
	}
	return series{leader, fmt.Sprintf("sluice_peer_ack_seconds_sum{To=\"%x\"}", id)}
}

// blamed is the time of slow requests that the member which was asked puts down to what is expected.
func (e *expectation) blamed(of *process.Daemon, where string) series {
	return series{of, fmt.Sprintf("sluice_slow_request_seconds_total{blame=%q,where=%q}", e.blame, where)}
}

// fetch asks a member for one of its pages.
func fetch(t *testing.T, d *process.Daemon, path string) io.ReadCloser {
	t.Helper()
	client := d.HTTP()
	t.Cleanup(client.CloseIdleConnections)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, d.PagesURL()+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatalf("%s of %s: %v", path, d.Name, err)
	}
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("%s of %s: %s", path, d.Name, resp.Status)
	}
	return resp.Body
}

// scrape reads the metrics of a member.
func scrape(t *testing.T, d *process.Daemon) map[string]float64 {
	t.Helper()
	values, err := d.Scrape(t.Context())
	if err != nil {
		t.Fatalf("%s: %v", d.Name, err)
	}
	return values
}

// scrapeAll reads the metrics of the members that run.
func (c *cluster) scrapeAll() map[*process.Daemon]map[string]float64 {
	all := map[*process.Daemon]map[string]float64{}
	for _, d := range c.Members {
		select {
		case <-d.Exited():
		default:
			all[d] = scrape(c.t, d)
		}
	}
	return all
}

// faulty makes requests slow with work until all four views of one are as expected; see right. The request is of method, and asked has got it.
func (c *cluster) faulty(asked *process.Daemon, method string, e expectation, work func()) {
	c.t.Helper()
	right(c.t, func() error {
		before, began := c.scrapeAll(), time.Now()
		work()
		v, err := c.verdict(asked, began, method)
		if err != nil {
			return err
		}
		if err := check(c.t, v, e.blame, e.where, e.extra, e.parts...); err != nil {
			return fmt.Errorf("record: %w", err)
		}
		if err := c.traceOf(asked, v, &e); err != nil {
			return fmt.Errorf("trace: %w", err)
		}
		if err := c.pageOf(v, &e); err != nil {
			return fmt.Errorf("page: %w", err)
		}
		return c.metricsOf(asked, v, &e, before)
	})
}

// traceOf checks the spans of the request that v is about.
func (c *cluster) traceOf(asked *process.Daemon, v verdict, e *expectation) error {
	_, spans := c.receiver.await(c.t, "the slow request's trace", func(id string, spans []span) bool {
		return id == v.Trace && slices.ContainsFunc(spans, func(s span) bool { return s.parent == "" })
	})
	root := spans[slices.IndexFunc(spans, func(s span) bool { return s.parent == "" })]
	if root.instance != asked.Name || root.attributes["sluice.blame"] != v.Blame || root.attributes["sluice.where"] != v.Where {
		return fmt.Errorf("the root is %+v, want the blame of %+v", root, v)
	}
	var under time.Duration
	for _, s := range spans {
		if s.instance == asked.Name && slices.Contains(e.parts, s.name) {
			under += s.took
		}
	}
	if under < (root.took-quick)*9/10 {
		return fmt.Errorf("%v of %v under %v", under, root.took, e.parts)
	}
	return nil
}

// pageOf checks what every member's page draws of the request, the member's that was asked or not.
func (c *cluster) pageOf(v verdict, e *expectation) error {
	for d := range c.scrapeAll() {
		body := fetch(c.t, d, "/pipeline.json")
		var page struct {
			Members []struct {
				Figures struct{ Slow []drawn }
			}
		}
		err := json.NewDecoder(body).Decode(&page)
		body.Close()
		if err != nil {
			c.t.Fatal(err)
		}
		found := false
		for _, m := range page.Members {
			for _, r := range m.Figures.Slow {
				if r.Trace != v.Trace {
					continue
				}
				found = true
				if err := r.check(v, e); err != nil {
					return fmt.Errorf("of %s: %w", d.Name, err)
				}
			}
		}
		if !found {
			return fmt.Errorf("%s does not show it", d.Name)
		}
	}
	return nil
}

// drawn is a slow request as the page has it.
type drawn struct {
	Trace, Blame, Where string
	Took                time.Duration `json:"took_ns"`
	Parts               []struct {
		Name string
		Took time.Duration `json:"took_ns"`
	}
}

func (r *drawn) check(v verdict, e *expectation) error {
	var sum, under time.Duration
	for _, p := range r.Parts {
		sum += p.Took
		if slices.Contains(e.parts, p.Name) {
			under += p.Took
		}
	}
	switch {
	case r.Blame != v.Blame || r.Where != v.Where:
		return fmt.Errorf("blames %s of %s, the log %s of %s", r.Blame, r.Where, v.Blame, v.Where)
	case (sum - r.Took).Abs() > r.Took/20:
		return fmt.Errorf("the parts are %v of %v", sum, r.Took)
	case under < (r.Took-quick)*9/10:
		return fmt.Errorf("%v of %v under %v", under, r.Took, e.parts)
	}
	return nil
}

// metricsOf checks how the members' sums have grown.
func (c *cluster) metricsOf(
	asked *process.Daemon, v verdict, e *expectation, before map[*process.Daemon]map[string]float64,
) error {
	after := c.scrapeAll()
	grown := func(s series) time.Duration {
		return time.Duration((after[s.of][s.name] - before[s.of][s.name]) * float64(time.Second))
	}
	for _, s := range append([]series{e.blamed(asked, v.Where)}, e.rises...) {
		if d := grown(s); d < e.extra*9/10 {
			return fmt.Errorf("%s of %s has grown by %v, want nine tenths of %v", s.name, s.of.Name, d, e.extra)
		}
	}
	for _, s := range e.stays {
		if d := grown(s); d > e.extra/2 {
			return fmt.Errorf("%s of %s has grown by %v, and is not to blame for %v", s.name, s.of.Name, d, e.extra)
		}
	}
	return nil
}
