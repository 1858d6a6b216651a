//go:build long

package observe

import (
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// OpenTelemetry's clients print a header that they cannot parse, unless their logger is replaced.
func TestMalformedExportHeadersStayOutOfTheLog(t *testing.T) {
	r := newReceiver(t)
	flags := r.flags("--distributed-tracing-sampling-rate=1000000")
	c := startOf(t, []string{testkit.Sluice(t)}, false, flags, func(p *process.Cluster) {
		p.Members[0].Env = append(p.Members[0].Env, "OTEL_EXPORTER_OTLP_HEADERS=Bearer s3cret,token=s3cret%zz")
	})
	r.await(t, "an export", func(string, []span) bool { return true })
	testkit.AwaitLog(t, c.Members[0], "entry 2 is not")
	if log := testkit.WholeLog(t, c.Members[0]); strings.Contains(log, "s3cret") {
		t.Errorf("want a warning without the values:\n%s", log)
	}
}
