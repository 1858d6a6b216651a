//go:build long

package command_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"
)

// A delay is a lower bound, which a busy machine cannot break.
func TestLocalDelaysLinksAndKeepsItsDataUsableWithoutTheDelay(t *testing.T) {
	t.Parallel()
	port, dir := freePort(t), t.TempDir()
	for _, rtt := range []time.Duration{100 * time.Millisecond, 0} {
		p, _ := startLocal(t, nil, "--port", fmt.Sprint(port), "--dir", dir, "--rtt", rtt.String())
		began := time.Now()
		response, err := http.Post(fmt.Sprintf("http://127.0.0.1:%d/v3/kv/put", port), "application/json",
			strings.NewReader(`{"key":"YQ=="}`))
		must(t, err)
		must(t, response.Body.Close())
		if took := time.Since(began); response.StatusCode != http.StatusOK || took < rtt {
			t.Errorf("--rtt %v: a put took %v: %s", rtt, took, response.Status)
		}
		must(t, p.cmd.Process.Signal(os.Interrupt))
		p.finish(0)
	}
}

func TestBadRoundTripsAreUsageErrors(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"local --rtt -1ms":                        "not negative",
		"local --rtt 70":                          "such as 70ms",
		"bench --rtt 2ms":                         "needs --members 2 or more",
		"bench sweep --rtt 2ms":                   "needs --members 2 or more",
		"bench --rtt 2ms --endpoints 127.0.0.1:1": "cannot be used with --endpoints",
	} {
		p := start(t, nil, strings.Fields(args)...)
		p.finish(2)
		if !strings.Contains(strings.Join(strings.Fields(p.stderr.String()), " "), want) {
			t.Errorf("%s: want %q in:\n%s", args, want, &p.stderr)
		}
	}
}
