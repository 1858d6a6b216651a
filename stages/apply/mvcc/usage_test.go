package mvcc

import (
	"math/rand/v2"
	"strings"
	"testing"

	"sluice/stages/apply/backend"
	"sluice/stages/wire"
)

// storedUsage computes from the backend's records what a Census should say about the keys below limit.
func storedUsage(t *testing.T, r backend.Reader, limit string, base int64) (u Usage) {
	t.Helper()
	live := map[string]int64{}
	r.Scan(backend.Key, nil, nil, func(key, value []byte) bool {
		rev, kv, err := readRecord(key, value)
		if err != nil {
			t.Fatal(err)
		}
		if string(kv.Key) >= limit {
			return true
		}
		size := rowBytes(uint32(len(value)))
		u.HistoryBytes += size
		if rev.main > base {
			u.Writes, u.WrittenBytes = u.Writes+1, u.WrittenBytes+size
		}
		live[string(kv.Key)] = size
		if rev.deleted() {
			delete(live, string(kv.Key))
		}
		return true
	})
	for _, size := range live {
		u = u.Plus(Usage{Keys: 1, LiveBytes: size, HistoryBytes: -size})
	}
	return u
}

func TestCensusMatchesTheStoredRecords(t *testing.T) {
	mem, random := newMemory(), rand.New(rand.NewPCG(1, 2))
	s, err := Load(mem.snapshot(), mem, Config{}, newLeases())
	if err != nil {
		t.Fatal(err)
	}
	compare := func(s *Store, base int64) {
		t.Helper()
		v := s.Publish(mem.snapshot())
		c := v.Census(base)
		for range 5 {
			key := numberedKey(random.IntN(1100))
			want := storedUsage(t, mem.snapshot(), key, base)
			if got := c.Below([]byte(key)); got != want {
				t.Fatalf("below %s: %+v, want %+v", key, got, want)
			}
			if keys, bytes := v.Live([]byte{0}, []byte(key)); keys != want.Keys || bytes != want.LiveBytes {
				t.Fatalf("live below %s: %d keys and %d bytes, want %+v", key, keys, bytes, want)
			}
			offset := random.Int64N(c.Total().HistoryBytes)
			found := c.Find(func(u Usage) int64 { return u.HistoryBytes }, offset)
			if c.Below(found).HistoryBytes > offset || c.Below(append(found, 0)).HistoryBytes <= offset {
				t.Fatalf("byte %d of the history is not in key %s", offset, found)
			}
		}
	}
	for range 6 {
		base := s.Revision()
		for range 1000 {
			n := random.IntN(1000)
			if random.IntN(20) > 0 {
				mustPut(t, s, numberedKey(n), strings.Repeat("v", random.IntN(200)))
				continue
			}
			keys := wire.DeleteRangeRequest{Key: []byte(numberedKey(n)), RangeEnd: []byte(numberedKey(n + 9))}
			if _, err := s.DeleteRange(&keys); err != nil {
				t.Fatal(err)
			}
		}
		compare(s, base+100)
		if err := s.Compact(base + 50); err != nil {
			t.Fatal(err)
		}
		v := s.Publish(mem.snapshot())
		c := s.NextCompaction()
		for done := false; !done; {
			var deletes []Deletion
			deletes, done = c.Next(v, 1000)
			s.CompactionDeletes(deletes)
		}
		s.FinishCompaction(c)
		s.SweepIndex(1 << 30)
		compare(s, base+100)
	}
	restarted, err := Load(mem.snapshot(), mem, Config{}, newLeases())
	if err != nil {
		t.Fatal(err)
	}
	compare(restarted, s.Revision()-10)
}

func TestGrowthPredictsTheLiveSize(t *testing.T) {
	s, publish := numberedStore(t, 3)
	for _, size := range []int{10, 10, 5000, 100, 0} {
		r := wire.PutRequest{Key: []byte("new"), Value: make([]byte, size)}
		v := publish()
		keys, bytes := v.Live([]byte{0}, []byte{0})
		addedKeys, addedBytes := v.Growth(&r)
		mustPut(t, s, "new", string(r.Value))
		if k, b := publish().Live([]byte{0}, []byte{0}); k != keys+addedKeys || b != bytes+addedBytes {
			t.Errorf("a value of %d bytes added %d keys and %d bytes, not %d and %d",
				size, k-keys, b-bytes, addedKeys, addedBytes)
		}
	}
	keys, bytes := publish().Growth(&wire.PutRequest{Key: []byte(numberedKey(1)), IgnoreValue: true})
	if keys != 0 || bytes != 0 {
		t.Errorf("a put that keeps the value adds %d keys and %d bytes", keys, bytes)
	}
}
