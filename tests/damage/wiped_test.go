//go:build integration || long

package damage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/tests/testkit"
)

// A member that founded its cluster again under the same ID could vote twice in a term.
func TestMemberWithOnlyItsWatermarkDoesNotStartAsNew(t *testing.T) {
	t.Parallel()
	d := testkit.MemberIn(t, tempDir(t), testkit.Sluice(t))
	testkit.Start(t, d)
	must(t, errorOf(testkit.Connect(t, d).Put(t.Context(), "k", strings.Repeat("v", 1000))))
	must(t, d.Stop())
	must(t, os.Remove(filepath.Join(d.Dir, firstSegment)))
	must(t, os.RemoveAll(filepath.Join(d.Dir, "member/snap")))

	if err := d.Start(t.Context()); err == nil || !strings.Contains(d.Log(), "had one") {
		t.Fatalf("got %v, want a refusal that names the watermark", err)
	}
	d.Extra = []string{"--initial-cluster-token=another"} // gives another member ID
	must(t, d.Start(t.Context()))
}
