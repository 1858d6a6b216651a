//go:build integration || long

package status

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"sluice/server/cli/cmdline"
	"sluice/server/report"
)

func TestAnEndpointThatHangsIsAFindingAndEtcdIsNot(t *testing.T) {
	hanging := serve(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	etcd := serve(t, http.NotFound)
	good := member(t, func() *report.Cluster {
		c := single("m1")
		c.Members = append(c.Members, report.Member{ID: "2", Reach: report.Foreign, ClientURL: etcd})
		return c
	})
	code, out := run(t.Context(), "--timeout", "1m", "--endpoint", etcd+","+good)
	if code != 0 || !strings.HasSuffix(out, "OK: The cluster is idle.\n") {
		t.Errorf("exit status %d: %s", code, out)
	}
	hanging = strings.Replace(hanging, "//", "//root:secret@", 1)
	code, out = run(t.Context(), "--timeout", "2s", "-o", "json", "--endpoint", hanging+","+good)
	if code != 1 || !strings.Contains(out, `"kind": "endpoint"`) || strings.Contains(out, "secret") {
		t.Errorf("exit status %d: %s", code, out)
	}
	code, out = run(t.Context(), "--timeout", "50ms", "-o", "json", "--endpoint", hanging)
	if code != 1 || !strings.Contains(out, `"kind": "unreachable"`) || strings.Contains(out, "secret") {
		t.Errorf("exit status %d: %s", code, out)
	}
}

// lines collects writes, and cancels a context after the last one.
type lines struct {
	written []string
	count   int
	cancel  context.CancelFunc
}

func (l *lines) Write(p []byte) (int, error) {
	l.written = append(l.written, string(p))
	if len(l.written) == l.count {
		l.cancel()
	}
	return len(p), nil
}

func TestWatchOutlastsAFailure(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	url := member(t, func() *report.Cluster {
		if requests.Add(1) == 1 {
			return nil
		}
		return single("m1")
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out := &lines{count: 2, cancel: cancel}
	code, _ := cmdline.Run(ctx, Command(), []string{"--watch", "-o", "json", "--endpoint", url}, nil, out, out)
	if code != 0 || len(out.written) != 2 || strings.Count(out.written[0], "\n") != 1 ||
		!strings.Contains(out.written[0], "No member") || !strings.Contains(out.written[1], `"findings":[]`) {
		t.Errorf("exit status %d: %q", code, out.written)
	}
}
