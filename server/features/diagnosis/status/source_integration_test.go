//go:build integration || long

package status

import (
	"net/http"
	"strings"
	"testing"

	"sluice/server/admin"
	"sluice/server/report"
	"sluice/tests/testkit/wait"
)

func TestAHungEndpointDoesNotDelayTheReportOfAFault(t *testing.T) {
	t.Parallel()
	hung := serve(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	c := view("1", "a", "b")
	c.Cluster.Members[1] = report.Member{ID: "2", Name: "m2", Reach: report.Silent}
	code, out := run(wait.Context(t), "--timeout=1h", "--endpoint", hung+","+reporter(t, func() admin.Cluster { return c }))
	out = strings.ReplaceAll(out, "\n  ", " ")
	if code != 1 || !strings.Contains(out, errTooLate.Error()) {
		t.Errorf("exit status %d: %s", code, out)
	}
}
