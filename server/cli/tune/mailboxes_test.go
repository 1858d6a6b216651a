//go:build integration || long

package tune

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"sluice/internal/mailboxes"
	"sluice/tests/testkit"
)

func TestEveryMailboxIsTunedByItsNameOrExplained(t *testing.T) {
	collector := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(collector.Close)
	c := testkit.StartCluster(t, testkit.Spec{Size: 3, Flags: []string{
		"--archive-url=" + t.TempDir(), "--backup-dir=" + t.TempDir(), "--auto-compaction-retention=1h",
		"--enable-distributed-tracing", "--distributed-tracing-address=" + collector.Listener.Addr().String(),
	}})
	d := c.Members[0]
	capacities := func() map[string]float64 {
		samples, err := d.Scrape(t.Context())
		testkit.Check(t, err)
		found, label := map[string]float64{}, regexp.MustCompile(`^sluice_mailbox_capacity\w*\{.*mailbox="([^"]+)"`)
		for series, value := range samples {
			if match := label.FindStringSubmatch(series); match != nil && !strings.Contains(series, "bytes") {
				found[match[1]] = value
			}
		}
		return found
	}
	boxes := capacities()
	for _, name := range []string{"archive", "exporter", "tracer", "revoker"} {
		if boxes[name] == 0 {
			t.Fatalf("the metrics lack the mailbox %s: %v", name, boxes)
		}
	}
	manual, err := os.ReadFile("../../../docs/tuning.md")
	testkit.Check(t, err)
	size := 100
	for box := range boxes {
		limits, found := mailboxes.Lookup(box)
		if !found {
			t.Errorf("add the mailbox %s to the table in internal/mailboxes", box)
			continue
		}
		if limits.Capacity != "" && limits.Capacity != "mailbox-"+box &&
			!strings.Contains(string(manual), "`"+limits.Capacity+"` |") {
			t.Errorf("the table in docs/tuning.md lacks %s, which sizes %s", limits.Capacity, box)
		}
		for _, name := range []string{box, "mailbox-" + box} {
			size += 10
			for _, arg := range []string{name, fmt.Sprint(name, "=", size)} {
				code, out := run(t, "--data-dir", d.Dir, arg)
				if (code == 0) != (limits.Capacity != "") || !strings.Contains(out, limits.Capacity+limits.Reason) {
					t.Errorf("sluice tune %s: exit status %d: %s", arg, code, out)
				}
			}
			// The persist mailbox has one more slot, for a checkpoint.
			if got := int(capacities()[box]); limits.Capacity != "" && got != size && got != size+1 {
				t.Errorf("after %s=%d, the capacity is %d", name, size, got)
			}
		}
	}
	for args, want := range map[string]string{
		"--cluster revoker=5 expire=5": "m3: ok: mailbox-expire=5",
		"revoker=5 expire=6":           "two arguments give mailbox-expire different values",
		"propose-system-bytes=1MiB":    "mailbox-system-bytes",
		"peer-log":                     "mailbox-peer-log",
		"replicate-intake-bytes":       "no setting in bytes; mailbox-replicate sets",
	} {
		if _, out := run(t, append(strings.Fields(args), "--data-dir", d.Dir)...); !strings.Contains(out, want) {
			t.Errorf("sluice tune %s: got %q, want %q", args, out, want)
		}
	}
}
