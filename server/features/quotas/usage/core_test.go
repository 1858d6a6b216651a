package usage

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"sluice/stages/apply/backend"
	"sluice/stages/apply/mvcc"
	"sluice/stages/wire"
)

// noBackend keeps nothing, because a report reads only the index.
type noBackend struct{}

func (noBackend) Put(backend.Bucket, []byte, []byte)                                {}
func (noBackend) Delete(backend.Bucket, []byte)                                     {}
func (noBackend) Get(backend.Bucket, []byte) []byte                                 { return nil }
func (noBackend) Scan(backend.Bucket, []byte, []byte, func(key, value []byte) bool) {}

type testStore struct {
	*mvcc.Store
	tb testing.TB
}

func newStore(tb testing.TB) testStore {
	cfg := mvcc.Config{ValueCacheBytes: -1, PrevWanted: func() bool { return false }}
	s, err := mvcc.Load(noBackend{}, noBackend{}, cfg, noLeases{})
	if err != nil {
		tb.Fatal(err)
	}
	return testStore{s, tb}
}

func (s testStore) put(key string, valueBytes int) {
	if _, err := s.Put(&wire.PutRequest{Key: []byte(key), Value: make([]byte, valueBytes)}); err != nil {
		s.tb.Fatal(err)
	}
	if s.Revision()%1024 == 0 {
		s.TakeEvents()
		s.view()
	}
}

// fill writes n keys, named by format and their number.
func (s testStore) fill(format string, n, valueBytes int) {
	for i := range n {
		s.put(fmt.Sprintf(format, i), valueBytes)
	}
}

func (s testStore) view() *mvcc.View { return s.Publish(noBackend{}) }

func (s testStore) report(q Query) Report { return analyse(s.view(), s.Revision(), q) }

// outline lists rows as NAME=KEYS, with a > for each level below the first and a ! for a single key.
func outline(rows []Row) string {
	var words []string
	for _, r := range rows {
		word := strings.Repeat(">", r.Depth-1) + r.Prefix
		if r.IsKey {
			word += "!"
		}
		words = append(words, fmt.Sprintf("%s=%d", word, r.Keys))
	}
	return strings.Join(words, " ")
}

func wantOutline(t *testing.T, rows []Row, want string) {
	t.Helper()
	if got := outline(rows); got != want {
		t.Errorf("rows:\n got %s\nwant %s", got, want)
	}
}

func kubernetesStore(t *testing.T) testStore {
	s := newStore(t)
	s.fill("/registry/events/noisy/e%04d", 700, 1000)
	s.fill("/registry/events/quiet/e%04d", 20, 1000)
	s.fill("/registry/pods/default/p%04d", 60, 1000)
	s.fill("/registry/secrets/ns%d/token", 2, 100)
	s.put("compact_rev_key", 1)
	return s
}

func TestLargePrefixesAreBrokenDown(t *testing.T) {
	r := kubernetesStore(t).report(Query{})
	wantOutline(t, r.Rows, "/registry/=782 >/registry/events/=720 >>/registry/events/noisy/=700 "+
		">>/registry/events/quiet/=20 >/registry/pods/default/=60 >/registry/secrets/=2 compact_rev_key!=1")
	if r.Total.Keys != 783 || r.Total.LiveBytes != r.Rows[0].LiveBytes+r.Rows[6].LiveBytes || r.Truncated {
		t.Errorf("total %+v, truncated %v", r.Total, r.Truncated)
	}
}

func TestQuerySelectsPrefixDepthAndRows(t *testing.T) {
	s := kubernetesStore(t)
	for q, want := range map[Query]string{
		{Depth: 1}:                       "/registry/=782 compact_rev_key!=1",
		{Prefix: "/registry/", Depth: 1}: "/registry/events/=720 /registry/pods/=60 /registry/secrets/=2",
		{Prefix: "/registry/sec", Depth: 3}: "/registry/secrets/=2 >/registry/secrets/ns0/=1 " +
			">>/registry/secrets/ns0/token!=1 >/registry/secrets/ns1/=1 >>/registry/secrets/ns1/token!=1",
		{Prefix: "compact_rev_key"}: "compact_rev_key!=1",
		{Prefix: "missing"}:         "",
		{Limit: 2}:                  "/registry/=782 >/registry/events/=720",
	} {
		r := s.report(q)
		wantOutline(t, r.Rows, want)
		if r.Truncated != (q.Limit > 0) {
			t.Errorf("%+v: truncated is %v", q, r.Truncated)
		}
	}
	wantOutline(t, newStore(t).report(Query{}).Rows, "")
}

func TestHistoryShowsRewrittenAndDeletedKeys(t *testing.T) {
	s := newStore(t)
	s.fill("app/cfg%d", 2000, 10)
	for range 500 {
		s.put("app/cfg77", 1000)
	}
	s.fill("gone/%d", 100, 1000)
	if _, err := s.DeleteRange(&wire.DeleteRangeRequest{Key: []byte("gone/"), RangeEnd: []byte("gone0")}); err != nil {
		t.Fatal(err)
	}
	rows := s.report(Query{}).Rows
	wantOutline(t, rows, "app/=2000 >app/cfg77!=1 gone/=0")
	if rows[1].HistoryBytes < 499_000 || rows[1].LiveBytes > 1100 ||
		rows[2].LiveBytes != 0 || rows[2].HistoryBytes < 1e5 {
		t.Errorf("rows %+v", rows)
	}
}

func TestKeysWithoutSlashesAreGrouped(t *testing.T) {
	s := newStore(t)
	s.fill("session:%d", 3000, 100)
	s.fill("job%d", 2000, 100)
	s.fill("\x01%d", 1500, 100)
	s.fill("\xff\xff%d", 1200, 100)
	s.put("plain", 1)
	wantOutline(t, s.report(Query{}).Rows, `session:=3000 job=2000 "\x01"=1500 "\xff"=1200 plain!=1`)
}

func TestLargeAndBusyPrefixesAreFoundAmongVeryMany(t *testing.T) {
	s := newStore(t)
	s.fill("t%05d/k", 30_000, 10)
	s.fill("t20000/%d", 50, 1000)
	base := s.Revision()
	for range 5 {
		s.put("t29000/k", 1)
	}
	r := analyse(s.view(), base, Query{Depth: 1})
	wantOutline(t, r.Rows, "t20000/=51 t29000/=1")
	if !r.Truncated || r.Rows[1].RecentWrites != 5 || r.Total.RecentWrites != 5 || r.Total.Keys != 30_050 {
		t.Errorf("report %+v", r)
	}
}

func TestRowsAreExactBoundedAndPrintableForAnyKeys(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	parts := []string{"/", "/", "a", "abc", "1", ":", "\x00", "\xff", "\x1b[2J", "\u202e", "é", " ", `"`,
		strings.Repeat("x/", 200)}
	for range 20 {
		s, keys := newStore(t), map[string]bool{}
		for range 1 + random.IntN(1500) {
			key := ""
			for range 1 + random.IntN(6) {
				key += parts[random.IntN(len(parts))]
			}
			keys[key] = true
			s.put(key, random.IntN(50))
		}
		q := Query{Prefix: []string{"", "/", "\xff"}[random.IntN(3)], Depth: random.IntN(4), Limit: 60}
		rows := s.report(q).Rows
		for _, r := range rows {
			var want int64
			for key := range keys {
				if key == string(r.Raw) || !r.IsKey && strings.HasPrefix(key, string(r.Raw)) {
					want++
				}
			}
			unprintable := !utf8.ValidString(r.Prefix) || strings.ContainsFunc(r.Prefix, func(c rune) bool {
				return !unicode.IsPrint(c)
			})
			if r.Keys != want || unprintable || len(r.Raw) > len(q.Prefix)+nameBytesMax || len(rows) > q.Limit {
				t.Fatalf("%+v: one of %d rows is %+v, want %d keys", q, len(rows), r, want)
			}
		}
	}
}

func TestLargestPrefixesDoNotOverlap(t *testing.T) {
	names := func(s testStore) (list []string) {
		for _, line := range describeLargest(s.view()) {
			list = append(list, strings.Fields(line)[0])
		}
		return list
	}
	s := kubernetesStore(t)
	want := []string{"/registry/events/noisy/", "/registry/pods/default/", "/registry/events/quiet/"}
	if got := names(s); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	s.fill("/registry/events/ns%d/e", 30, 100_000) // no namespace stands out
	want = []string{"/registry/events/", "/registry/pods/default/", "/registry/secrets/"}
	if got := names(s); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := names(newStore(t)); len(got) > 0 {
		t.Errorf("an empty store has %q", got)
	}
}

// cpuTime varies less than the elapsed time on a busy machine.
func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkMillionKeys measures a report on an idle store, and after the most random writes that count as recent.
func BenchmarkMillionKeys(b *testing.B) {
	const keys = 1_000_000
	for name, key := range map[string]func(i int) string{
		"nested": func(i int) string { return fmt.Sprintf("/registry/type%d/ns%d/object-%d", i%7*(i%5), i%997, i) },
		"flat":   func(i int) string { return fmt.Sprintf("%016x", uint64(i)*0x9e3779b97f4a7c15) },
		"many":   func(i int) string { return fmt.Sprintf("tenant%d/key", i) },
	} {
		b.Run(name, func(b *testing.B) {
			s := newStore(b)
			for i := range keys {
				s.put(key(i), 16)
			}
			base := s.Revision()
			for i := range recentRevisionsMax {
				s.put(key(i*7919%keys), 16)
			}
			v := s.view()
			runtime.GC() // so that collecting the setup's garbage is not measured
			measure := func(name string, base int64, q Query) {
				b.Run(name, func(b *testing.B) {
					b.ReportAllocs()
					before := cpuTime(b)
					for b.Loop() {
						if r := analyse(v, base, q); r.Total.Keys != keys {
							b.Fatalf("%d keys", r.Total.Keys)
						}
					}
					b.ReportMetric((cpuTime(b)-before).Seconds()*1000/float64(b.N), "cpu-ms/op")
				})
			}
			measure("idle", v.Revision(), Query{})
			measure("busy", base, Query{})
			measure("busy-depth-3", base, Query{Depth: 3})
		})
	}
}

type noLeases struct{}

func (noLeases) Exists(int64) bool    { return false }
func (noLeases) Attach(int64, string) {}
func (noLeases) Detach(int64, string) {}
