//go:build long

package observe

import (
	"bufio"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"
)

// refusing is an address where nobody listens.
func refusing(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	return l.Addr().String()
}

// A full pipe in place of stdout and stderr, a collector that refuses or says nothing, and a
// Prometheus that never rests cost no request anything. What is lost for want of a reader is counted.
func TestNobodyReads(t *testing.T) {
	for name, address := range map[string]string{"refusing collector": refusing(t), "silent collector": silent(t)} {
		t.Run(name, func(t *testing.T) {
			r, w := unread(t)
			d := watched(t, address, w)
			client, err := d.Connect()
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = client.Close() }()
			end := scraping(t, d, 100*time.Millisecond)
			var lines, spans float64
			for deadline := time.Now().Add(patience); lines == 0 || spans == 0; {
				h := times(t, client, 500*time.Millisecond)
				t.Logf("%d requests, p50 %v, p99 %v", h.Count(), time.Duration(h.Quantile(0.5)), time.Duration(h.Quantile(0.99)))
				m, err := d.Scrape(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				lines = m["sluice_log_dropped_total"]
				spans = m["sluice_trace_spans_dropped_total"] + m[`sluice_trace_dropped_total{reason="span_queue"}`]
				if time.Now().After(deadline) {
					t.Fatalf("after %v %g log lines and %g spans are counted as dropped", patience, lines, spans)
				}
			}
			end()
			t.Logf("%g log lines and %g spans were dropped", lines, spans)
			readAgain(t, r)
		})
	}
}

// readAgain reads what was stuck until the log says that lines are missing.
func readAgain(t *testing.T, r *os.File) {
	t.Helper()
	if err := r.SetReadDeadline(time.Now().Add(patience)); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewReader(r); ; {
		line, err := lines.ReadString('\n')
		if strings.Contains(line, "dropped log lines because an output was blocked") {
			break
		}
		if err != nil {
			t.Fatalf("the log does not say that lines are missing: %v", err)
		}
	}
	go func() { _, _ = io.Copy(io.Discard, r) }() // until it is closed
}
