//go:build integration || long

package damage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

const (
	logSector    = 512
	logSegments  = "member/wal/*.wal"
	logWatermark = "member/wal/.synced.tmp"
	firstSegment = "member/wal/0000000000000000-0000000000000000.wal"
)

// logFrames returns the offset of each record of a segment, followed by the end of the last one.
func logFrames(segment []byte) []int {
	offsets := []int{0}
	for at := 0; at+8 <= len(segment); {
		length := int(binary.LittleEndian.Uint32(segment[at:]))
		if length == 0 {
			break
		}
		at += 8 + (length+7)/8*8
		offsets = append(offsets, at)
	}
	return offsets
}

// logMutations removes each segment, zeroes and truncates at each sector, and flips a bit in each record.
func logMutations(t *testing.T, f *fixture) (cases []mutation) {
	rng := rand.New(rand.NewPCG(1, 1))
	for _, file := range f.files(t, logSegments) {
		frames := logFrames(f.read(t, file))
		cases = append(cases, removeFile(file))
		for i, at := range frames[:len(frames)-1] {
			cases = append(cases, flipBit(file, at+rng.IntN(frames[i+1]-at), rng.IntN(8)))
		}
		for at := 0; at < slices.Max(frames); at += logSector {
			cases = append(cases, truncateAt(file, at), zeroRange(file, at, logSector))
		}
	}
	return cases
}

// wantLogRefusal fails the test unless the start was refused with all words and without modifying a file.
func wantLogRefusal(t *testing.T, name string, got outcome, words ...string) {
	t.Helper()
	missing := slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(got.detail, word) })
	if got.verdict != refused || got.modified || missing {
		t.Errorf("%s: %s (modified: %v): %s\nwant a refusal with %q", name, got.verdict, got.modified, got.detail, words)
	}
}

func TestLogSweep(t *testing.T) {
	sweepLog(t, 20, logMutations)
}

func sweepLog(t *testing.T, sampleSize int, mutations func(*testing.T, *fixture) []mutation) {
	lastKey, _ := fixturePut(fixturePuts - 1)
	for _, how := range []shutdown{killed, stopped} {
		f := newFixture(t, how)
		counts := map[verdict]int{}
		cases := sample(mutations(t, f), sampleSize)
		for _, m := range cases {
			got := f.try(t, m)
			counts[got.verdict]++
			lastWriteLost := how == killed && slices.Equal(got.keys, []string{lastKey})
			if got.verdict != intact && !lastWriteLost {
				wantLogRefusal(t, m.name, got, ".wal is damaged at offset", "restore a backup")
			}
		}
		t.Logf("%s: %d segments, %d cases: %d intact, %d refused, %d lost the last write", how,
			len(f.files(t, logSegments)), len(cases), counts[intact], counts[refused], counts[wrongData])
	}
}

// Zeroing the log from a record to its end leaves no mark behind. Only the last write may go unnoticed.
func TestLogTailSweep(t *testing.T) {
	sweepLog(t, 6, func(t *testing.T, f *fixture) (cases []mutation) {
		file := slices.Max(f.files(t, logSegments))
		frames := logFrames(f.read(t, file))
		for _, at := range frames[:len(frames)-1] {
			cases = append(cases, zeroRange(file, at, slices.Max(frames)-at))
		}
		return cases
	})
}

// Start-up uses only the names of snapshot files, and the watermark is optional.
func TestSnapshotFileSweep(t *testing.T) {
	for _, how := range []shutdown{killed, stopped} {
		f := newFixture(t, how)
		var cases []mutation
		for _, file := range append(f.files(t, "member/snap/*.snap"), logWatermark) {
			size := len(f.read(t, file))
			cases = append(cases, removeFile(file), truncateAt(file, 0), flipBit(file, size/2, 0))
			for at := 0; at < size; at += logSector {
				cases = append(cases, zeroRange(file, at, logSector))
			}
		}
		cases = sample(cases, 4)
		for _, m := range cases {
			if got := f.try(t, m); got.verdict != intact {
				t.Errorf("%s, %s: %+v", how, m.name, got)
			}
		}
		t.Logf("%s: %d cases", how, len(cases))
	}
}

// forEachLogWriter runs test with each program whose logs this version must recover.
func forEachLogWriter(t *testing.T, test func(t *testing.T, program string)) {
	t.Run("this version", func(t *testing.T) { test(t, testkit.Sluice(t)) })
	need.ForEachRelease(t, test)
	t.Run("etcd", func(t *testing.T) { test(t, need.Oracle(t).Etcd) })
}

// holeAt zeroes the aligned 4 KiB block of the first segment that holds a key.
func holeAt(key string) mutation {
	return mutation{"hole at " + key, firstSegment, func(b []byte) []byte {
		at := bytes.Index(b, []byte(key)) / 4096 * 4096
		clear(b[at : at+4096])
		return b
	}}
}

func TestHoleInTheLogIsRefusedAtEveryStart(t *testing.T) {
	forEachLogWriter(t, func(t *testing.T, program string) {
		d, f := startMember(t, program)
		f.putKeys(t, d, 3000)
		flushDatabase(t, d)
		f.putKeys(t, d, 500)
		d.Kill()
		holeAt(numberedKey(1500)).applyTo(t, d.Dir)
		d.Program = testkit.Sluice(t)
		for _, name := range []string{"first start", "second start"} {
			wantLogRefusal(t, name, f.start(t, d), filepath.Join(d.Dir, firstSegment), "offset", "restore a backup")
		}
	})
}

func TestMemberWithAHoleDoesNotOutvoteTheCompleteLog(t *testing.T) {
	c, f := startThreeMembers(t)
	complete, lagging, damaged := c.Members[0], c.Members[1], c.Members[2]
	f.putKeys(t, complete, 3000)
	flushDatabase(t, damaged)
	must(t, lagging.Stop())
	f.putKeys(t, complete, 500)
	damaged.Kill()
	complete.Kill()
	holeAt(numberedKey(1500)).applyTo(t, damaged.Dir)

	must(t, lagging.Spawn())
	wantLogRefusal(t, "damaged member", f.start(t, damaged), firstSegment)
	if got := f.start(t, complete); got.verdict != intact {
		t.Errorf("the other two members: %s: %s", got.verdict, got.detail)
	}
}

func TestPowerLossDuringALargeWriteNeedsNoOperator(t *testing.T) {
	forEachLogWriter(t, func(t *testing.T, program string) {
		d, f := startMember(t, program, "--backend-batch-interval=1h")
		f.putKeys(t, d, 50)
		flushDatabase(t, d)
		from := slices.Max(logFrames(f.read(t, firstSegment)))
		_, err := testkit.Connect(t, d).Put(t.Context(), "unsynced", strings.Repeat("x", 64<<10))
		must(t, err)
		d.Kill()
		to := slices.Max(logFrames(f.read(t, firstSegment)))
		truncateAt(firstSegment, to+4096).applyTo(t, d.Dir) // cheaper to copy
		var cases []mutation
		for seed := range uint64(20) {
			cases = append(cases, mutation{fmt.Sprint("seed ", seed), firstSegment, func(b []byte) []byte {
				rng := rand.New(rand.NewPCG(seed, 0))
				for at := from / logSector * logSector; at < to; at += logSector {
					if rng.IntN(2) == 0 {
						clear(b[max(at, from) : at+logSector])
					}
				}
				return b
			}})
		}
		for _, m := range sample(cases, 3) {
			if got := f.try(t, m); got.verdict != intact {
				t.Errorf("%s: %s: %s", m.name, got.verdict, got.detail)
			}
		}
	})
}

// The watermark that this version leaves behind stays valid while another program appends to the log.
func TestLogWithMarksSurvivesARollback(t *testing.T) {
	forEachLogWriter(t, func(t *testing.T, program string) {
		f := newFixture(t, killed)
		d := testkit.MemberIn(t, filepath.Dir(f.dir), program)
		testkit.Start(t, d)
		f.putKeys(t, d, 20)
		d.Kill()
		d.Program = testkit.Sluice(t)
		if got := f.start(t, d); got.verdict != intact {
			t.Errorf("%s: %s", got.verdict, got.detail)
		}
	})
}
