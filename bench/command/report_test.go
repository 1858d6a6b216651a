//go:build long

package command_test

import (
	"math"
	"os"
	"path/filepath"
	"testing"

	"sluice/bench/command/measure"
	"sluice/bench/report/saved"
)

// A delay is a lower bound, which a busy machine cannot break.
func TestBreakdownAddsUpAndShowsDistanceBetweenMembers(t *testing.T) {
	t.Parallel()
	file, drawing := filepath.Join(t.TempDir(), "run.json"), filepath.Join(t.TempDir(), "run.svg")
	start(t, nil, "bench", "--members=3", "--rtt=70ms", "--conns=3", "--clients=6", "--ops=90", "--keys=10",
		"--workload=put,get", "--json", file, "--report", drawing).finish(0)
	results, err := saved.Read[measure.StageResults](file)
	must(t, err)
	partsOf := func(r measure.Run) map[string]measure.Part {
		parts, sum := map[string]measure.Part{}, 0.0
		for _, p := range r.Parts {
			parts[p.Name], sum = p, sum+p.Waiting+p.Working+p.Unsplit
		}
		if r.Mean < 35e3 || math.Abs(sum-r.Mean) > 0.001 || parts["client and network"].Unsplit <= 0 {
			t.Errorf("%s: the parts add up to %v, and the mean is %v: %+v", r.Workload, sum, r.Mean, r.Parts)
		}
		return parts
	}
	// Every put waits for a round trip. A member's own fsync overlaps with it.
	put, get := partsOf(results.Run), partsOf(results.More[0])
	forward, quorum := put["forward"].Waiting, put["quorum"].Waiting
	disk := put["fsync"].Waiting + put["fsync"].Working
	if forward < 15e3 || quorum <= 0 || forward+quorum+disk < 60e3 || put["apply"].Working <= 0 {
		t.Errorf("the round trip is not under forward and quorum: %+v", put)
	}
	if _, leaked := get["fsync"]; leaked || get["barrier"].Waiting < 35e3 {
		t.Errorf("want the round trip under barrier, and no step of a put: %+v", get)
	}
	svg, err := os.ReadFile(drawing)
	must(t, err)
	wantAll(t, string(svg), "peers at put", "client and network at get")
}
