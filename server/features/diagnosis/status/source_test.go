package status

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"sluice/internal/condition"
	"sluice/server/admin"
	"sluice/server/report"
)

// view is what a member of the cluster c1 says. instances lists the processes of its members 1 and 2.
func view(self string, instances ...string) admin.Cluster {
	r := report.Report{
		Cluster: &report.Cluster{ID: "c1", Self: self, Leader: "1"}, Tuning: map[string]*report.Tuning{},
	}
	for i, instance := range instances {
		id := string(rune('1' + i))
		r.Tuning[id] = &report.Tuning{Instance: instance}
		r.Cluster.Members = append(r.Cluster.Members, report.Member{
			ID: id, Reach: report.Live, Figures: &report.Figures{Conditions: []condition.Condition{}},
		})
	}
	return admin.Cluster{Report: r}
}

func TestEveryEndpointIsJudged(t *testing.T) {
	fixed := func(c admin.Cluster, change func(*report.Cluster)) string {
		if change != nil {
			change(c.Cluster)
		}
		return reporter(t, func() admin.Cluster { return c })
	}
	etcd := func(cluster string) string {
		return serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/v3/maintenance/status" {
				http.NotFound(w, r)
				return
			}
			_, _ = io.WriteString(w, `{"header": {"cluster_id": "`+cluster+`", "member_id": "2"}}`)
		})
	}
	var asked atomic.Bool
	restarted := reporter(t, func() admin.Cluster {
		if asked.Swap(true) {
			return view("2", "a", "b")
		}
		return view("2", "a", "before")
	})
	first := fixed(view("1", "a", "b"), nil)
	for name, test := range map[string]struct{ endpoint, want string }{
		"a peer":                {fixed(view("2", "a", "b"), nil), "OK: "},
		"a peer that restarts":  {restarted, "OK: "},
		"an etcd peer":          {etcd("193"), "OK: "},
		"another etcd":          {etcd("194"), "belongs to the cluster c2"},
		"another cluster":       {fixed(view("2", "a", "b"), func(c *report.Cluster) { c.ID = "c2" }), "cluster c2"},
		"a copy":                {fixed(view("2", "x", "y"), nil), "restored copy"},
		"a copy of one member":  {fixed(view("3", "a", "b"), nil), "restored copy"},
		"a peer with no leader": {fixed(view("2", "a", "b"), func(c *report.Cluster) { c.Leader = "" }), "no leader"},
		"a web server":          {serve(t, http.NotFound), "fails: "},
	} {
		code, out := run(t.Context(), "--endpoint", first+","+test.endpoint)
		out = strings.ReplaceAll(out, "\n  ", " ")
		if ok := test.want == "OK: "; (code == 0) != ok || !strings.Contains(out, test.want) ||
			!ok && !strings.Contains(out, test.endpoint) {
			t.Errorf("%s: exit status %d: %s", name, code, out)
		}
	}
}

func TestAMembersOwnEndpointAddsItsKeyNames(t *testing.T) {
	told := func(self, text string) string {
		c := view(self, "a", "b")
		c.Cluster.Members[1].Figures.Conditions = []condition.Condition{
			{Level: "bad", Kind: "new", Member: "2", Text: text},
		}
		return reporter(t, func() admin.Cluster { return c })
	}
	code, out := run(t.Context(), "--endpoint", told("1", "Damage.")+","+told("2", "Damage. Key k."))
	if code != 1 || strings.Count(out, "Damage.") != 1 || !strings.Contains(out, "PROBLEM: Damage. Key k.") {
		t.Errorf("exit status %d: %s", code, out)
	}
}
