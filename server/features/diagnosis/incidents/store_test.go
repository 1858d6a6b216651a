package incidents

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"sluice/server/features/diagnosis/statuspage"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// recorded returns the minutes in testdata/format1. A cluster of three members has written them: under a steady load,
// and then with an expensive reader. The file must never be rewritten.
func recorded(t testing.TB) (minutes []Minute) {
	t.Helper()
	check(t, directory("testdata/format1").scan(time.Time{}, func(f frame) {
		m, err := f.decode()
		check(t, err)
		minutes = append(minutes, m)
	}))
	return minutes
}

func TestFirstFormatStaysReadable(t *testing.T) {
	minutes := recorded(t)
	i := slices.IndexFunc(minutes, func(m Minute) bool { return m.Trouble != nil })
	if i < 1 {
		t.Fatalf("%d minutes, with trouble in the one at %d", len(minutes), i)
	}
	if m := minutes[i].forReader(false); !strings.Contains(m.Trouble.Client, "batch") || len(m.Members) != 3 ||
		!strings.Contains(m.Advice.Command, "read-bytes-per-second") || m.Top.Prefixes.Rows[0].Name != "/big/" ||
		len(m.Slowest) == 0 || m.MeanRequest.Parts[0].Group == "" {
		t.Errorf("got %+v", m)
	}
}

// fill stores a recorded minute again and again, up to the present one.
func fill(t testing.TB, d directory, m Minute, minutes int) {
	t.Helper()
	var e encoder
	m.At = time.Now().Truncate(time.Minute).Add(-time.Duration(minutes) * time.Minute)
	encoded, err := e.encode(summary{Point: m.Point}, m.Detail)
	check(t, err)
	var pending []byte
	for i := range minutes {
		m.At = m.At.Add(time.Minute)
		pending = append(pending, redated(t, encoded, m.Point)...)
		if len(pending) > 16<<10 || i == minutes-1 {
			check(t, d.append(pending))
			pending = nil
		}
	}
}

// redated returns a frame with another summary. That is much quicker than compressing its detail again.
func redated(t testing.TB, encoded []byte, p Point) (out []byte) {
	t.Helper()
	eachFrame(encoded, func(f frame) {
		var err error
		out, err = frameOf(summary{Point: p}, f.detail)
		check(t, err)
	})
	return out
}

func alone(d directory) *History {
	return New(string(d), statuspage.Peers{Self: 1, Members: func() []statuspage.Known {
		return []statuspage.Known{{ID: 1}}
	}}, zap.NewNop())
}

func TestWeekOfLoadFitsAndMoreStaysWithin16MiB(t *testing.T) {
	const week = 7 * 24 * 60
	d := directory(t.TempDir())
	fill(t, d, recorded(t)[1], 3*week)
	files, err := d.list()
	check(t, err)
	var size int64
	for _, f := range files {
		size += f.Size()
	}
	got := alone(d).Since(t.Context(), time.Now().Add(-SinceMax))
	if kept := time.Since(got.First); size > 15<<20 || kept < week*time.Minute || kept > 20*24*time.Hour {
		t.Errorf("%d bytes hold %v", size, kept)
	}
	if len(got.Points) > pointsMax+1 || len(got.Gaps) > 0 {
		t.Errorf("%d points, and the gaps %v", len(got.Points), got.Gaps)
	}
}

func TestDamageCostsOnlyItsMinutes(t *testing.T) {
	const minutes = 20
	d := directory(t.TempDir())
	fill(t, d, recorded(t)[1], minutes)
	path := filepath.Join(string(d), "0000000000")
	whole, err := os.ReadFile(path)
	check(t, err)
	for seed := range uint64(200) {
		random, damaged := rand.New(rand.NewPCG(seed, 0)), slices.Clone(whole)
		at := random.IntN(len(whole) - 100)
		switch seed % 4 {
		case 0:
			damaged[at] ^= 1 << random.IntN(8)
		case 1:
			clear(damaged[at : at+100])
		case 2: // a torn write, after which the member has gone on
			damaged = slices.Delete(damaged, at, at+100)
		case 3:
			damaged = slices.Insert(damaged, at, []byte(magic+strings.Repeat("\xff", headerBytes))...)
		}
		check(t, os.WriteFile(path, damaged, 0o600))
		got := alone(d).Since(t.Context(), time.Now().Add(-time.Hour))
		if n := len(got.Points); n < minutes-2 || n == minutes && seed%4 != 3 || got.Missing != nil {
			t.Errorf("seed %d: %d minutes, with the gaps %v", seed, n, got.Gaps)
		}
	}
}

func TestStrangeFilesAreSkipped(t *testing.T) {
	d := directory(t.TempDir())
	check(t, os.WriteFile(filepath.Join(string(d), "0000000001"), make([]byte, 2<<20), 0o600))
	check(t, os.Mkdir(filepath.Join(string(d), "0000000002"), 0o700))
	check(t, os.WriteFile(filepath.Join(string(d), "notes"), nil, 0o600))
	fill(t, d, recorded(t)[1], 5)
	if got := alone(d).Since(t.Context(), time.Now().Add(-time.Hour)); len(got.Points) != 5 {
		t.Errorf("got %+v", got)
	}
}

func TestQueryDoesNotWaitForAStalledRead(t *testing.T) {
	h := alone(directory(t.TempDir()))
	h.reading <- struct{}{}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if got := h.Since(ctx, time.Now().Add(-time.Hour)); len(got.Missing) != 1 {
		t.Errorf("got %+v", got)
	}
}

// BenchmarkWeek lists a week of minutes.
func BenchmarkWeek(b *testing.B) {
	d := directory(b.TempDir())
	fill(b, d, recorded(b)[1], 7*24*60)
	for b.Loop() {
		alone(d).Since(b.Context(), time.Now().Add(-SinceMax))
	}
}
