//go:build integration || long

package damage

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// namesDatabase reports whether a fatal line names a database file and the next step.
func namesDatabase(line, file string) bool {
	return (strings.Contains(line, file) || strings.Contains(line, databaseFile)) && strings.Contains(line, "restore")
}

// payloadMask marks the bytes of content that belong to a key name or a value of the fixture, and returns where each
// copy of a record starts.
func payloadMask(content []byte, data map[string]string) (mask []bool, records []int) {
	mask = make([]bool, len(content))
	for at := range content {
		for key, value := range data {
			if !bytes.HasPrefix(content[at:], []byte(key)) {
				continue
			}
			records = append(records, at-2) // the tag and length of the key come first
			copy(mask[at:], slices.Repeat([]bool{true}, len(key)))
			if i := bytes.Index(content[at:], []byte(value)); i >= 0 {
				copy(mask[at+i:], slices.Repeat([]bool{true}, len(value)))
			}
		}
	}
	return mask, records
}

// startCases zeroes each sector, truncates at each page, and flips a bit in each page header, each meta page or element
// table, and each record. The position of the bit varies, so that every field is hit.
func startCases(file string, size int, records []int) (cases []mutation) {
	for at := 0; at < size; at += databaseSector {
		cases = append(cases, zeroRange(file, at, databaseSector))
	}
	for page := range size / os.Getpagesize() {
		at := page * os.Getpagesize()
		cases = append(cases,
			truncateAt(file, at), flipBit(file, at+page%16, page%8), flipBit(file, at+16+page*5%32, page%8))
	}
	const revisionBytes = 17
	for i, at := range records {
		cases = append(cases, flipBit(file, at-revisionBytes+i%44, i%8))
	}
	return cases
}

func TestDatabaseStartSweep(t *testing.T) {
	for _, how := range []shutdown{stopped, killed} {
		t.Run(string(how), func(t *testing.T) { sweepStarts(t, newFixture(t, how), databaseFile) })
	}
	// The state after a crash between logging a received snapshot and installing its database.
	t.Run("received", func(t *testing.T) {
		f := newFixture(t, killed)
		_, index, _ := strings.Cut(filepath.Base(slices.Max(f.files(t, "member/snap/*.snap"))), "-")
		received := "member/snap/" + index + ".db"
		must(t, os.Rename(filepath.Join(f.dir, databaseFile), filepath.Join(f.dir, received)))
		sweepStarts(t, f, received)
	})
}

func sweepStarts(t *testing.T, f *fixture, file string) {
	content := usedPages(t, filepath.Join(f.dir, file))
	must(t, os.Truncate(filepath.Join(f.dir, file), int64(len(content))))
	if got := f.try(t, zeroRange(file, 0, 0)); got.verdict != intact {
		t.Fatalf("undamaged: %+v", got)
	}
	payload, records := payloadMask(content, f.data)
	onlyPayload := func(m mutation) bool {
		damaged := m.apply(slices.Clone(content))
		for i := range damaged {
			if damaged[i] != content[i] && !payload[i] {
				return false
			}
		}
		return len(damaged) == len(content)
	}
	counts := map[string]int{}
	for _, m := range sample(startCases(file, len(content), records), 12) {
		switch got := f.try(t, m); {
		case got.verdict == intact, got.verdict == fenced, got.verdict == refused && namesDatabase(got.detail, file):
			counts[string(got.verdict)]++
		case got.verdict == wrongData && len(got.keys) <= 2 && onlyPayload(m):
			counts["silent: key name or value bytes"]++
		default:
			t.Errorf("%s: %s: %s", m.name, got.verdict, got.detail)
		}
	}
	logClasses(t, counts)
}
