//go:build integration || long

package damage

import (
	"bytes"
	"slices"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// upgradeAndRollBack runs test with the program that writes a directory and the one that opens it next.
func upgradeAndRollBack(t *testing.T, test func(t *testing.T, writer, reader string)) {
	current := testkit.Sluice(t)
	for _, release := range need.Releases(t)[1:] { // the first has no checksum
		t.Run("upgrade", func(t *testing.T) { test(t, release, current) })
		t.Run("rollback", func(t *testing.T) { test(t, current, release) })
	}
}

func TestDatabaseChecksumHoldsAcrossReleases(t *testing.T) {
	upgradeAndRollBack(t, func(t *testing.T, writer, reader string) {
		d, f := startMember(t, writer)
		f.putKeys(t, d, 10)
		must(t, d.Stop())
		mutation{"renamed member", databaseFile, func(b []byte) []byte {
			return bytes.ReplaceAll(b, []byte(`"name":"m1"`), []byte(`"name":"m7"`))
		}}.applyTo(t, d.Dir)
		d.Program = reader
		wantLogRefusal(t, "renamed member", f.start(t, d), "checksum")
	})
}

// Both cases look like an interrupted write, unless the evidence of later syncs is understood.
func TestSyncEvidenceOfEveryReleaseIsUsed(t *testing.T) {
	for _, release := range need.Releases(t)[1:] { // the first leaves no evidence
		checkSyncEvidence(t, release)
	}
}

func checkSyncEvidence(t *testing.T, release string) {
	for _, evidence := range []string{"watermark", "sync marks"} {
		t.Run(evidence, func(t *testing.T) {
			d, f := startMember(t, release, "--backend-batch-interval=1h")
			f.putKeys(t, d, 10)
			flushDatabase(t, d)
			from := slices.Max(logFrames(f.read(t, firstSegment)))
			client := testkit.Connect(t, d)
			for range 5 {
				must(t, errorOf(client.Put(t.Context(), "synced", string(bytes.Repeat([]byte("x"), 2*logSector)))))
			}
			d.Kill()
			length := slices.Max(logFrames(f.read(t, firstSegment))) - from
			if evidence == "sync marks" {
				removeFile(logWatermark).applyTo(t, d.Dir)
				from, length = (from/logSector+1)*logSector, logSector
			}
			zeroRange(firstSegment, from, length).applyTo(t, d.Dir)
			d.Program = testkit.Sluice(t)
			wantLogRefusal(t, evidence, f.start(t, d), ".wal is damaged at offset")
		})
	}
}
