package mvcc

import (
	"fmt"
	"strings"
	"testing"

	"sluice/stages/wire"
)

// The caller that asks for the previous values gets them all, and watchers find the rest in the store.
func TestLargeDeleteCopiesPreviousValuesUpToTheirCost(t *testing.T) {
	const keys, responseBytes = 100, prevDivisor * 10 * prevReadBytes
	for name, c := range map[string]struct {
		cacheBytes         int64
		valueBytes, copied int
	}{"small": {0, 1, keys}, "large": {0, prevReadBytes, 10}, "small but not cached": {-1, 1, 10}} {
		mem, value := newMemory(), strings.Repeat("v", c.valueBytes)
		s, err := Load(mem.snapshot(), mem,
			Config{ValueCacheBytes: c.cacheBytes, ResponseBytesMax: responseBytes}, newLeases())
		if err != nil {
			t.Fatal(err)
		}
		for i := range keys {
			mustPut(t, s, fmt.Sprintf("k%05d", i), value)
		}
		s.TakeEvents()
		before := s.Revision()
		s.Publish(mem.snapshot())
		res, err := s.DeleteRange(&wire.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), PrevKV: true})
		if err != nil || len(res.Body) < keys*(10+c.valueBytes) {
			t.Fatalf("%s: a response of %d bytes, %v", name, len(res.Body), err)
		}
		events := s.TakeEvents()
		v := s.Publish(mem.snapshot())
		if len(events) != keys {
			t.Fatalf("%s: %d events, want %d", name, len(events), keys)
		}
		for i, ev := range events {
			if unknown := i >= c.copied; ev.PrevUnknown != unknown || (ev.Prev == nil) != unknown {
				t.Fatalf("%s: event %d has a previous record of %d bytes, unknown: %t", name, i, len(ev.Prev), ev.PrevUnknown)
			}
			if kv, ok := v.Get(ev.Key, before); !ok || string(recordValue(kv)) != value {
				t.Fatalf("%s: the previous record of %s is not found", name, ev.Key)
			}
		}
		// The next deletion is a small one again.
		mustPut(t, s, "a", "v")
		s.DeleteRange(&wire.DeleteRangeRequest{Key: []byte("a")})
		if events := s.TakeEvents(); events[1].PrevUnknown {
			t.Error("a single deletion after a large one does not bring the record before")
		}
	}
}

func TestSmallDeletesOfLargeValuesCopyALimitedAmountPerBatch(t *testing.T) {
	const valueBytes = 1 << 20
	const copied = prevBytesMax / valueBytes
	mem := newMemory()
	s, err := Load(mem.snapshot(), mem, Config{}, newLeases())
	if err != nil {
		t.Fatal(err)
	}
	for i := range copied + 3 {
		mustPut(t, s, fmt.Sprint(i), strings.Repeat("v", valueBytes))
	}
	s.TakeEvents()
	deleted := 0
	for _, batch := range []int{copied + 2, 1} {
		for range batch {
			if _, err := s.DeleteRange(&wire.DeleteRangeRequest{Key: fmt.Append(nil, deleted)}); err != nil {
				t.Fatal(err)
			}
			deleted++
		}
		events := s.TakeEvents()
		if len(events) != batch {
			t.Fatalf("%d events, want %d", len(events), batch)
		}
		for i, ev := range events {
			if want := i < copied; ev.PrevUnknown == want || (ev.Prev != nil) != want {
				t.Errorf("event %d of %d has a previous record of %d bytes, unknown: %t", i, batch, len(ev.Prev), ev.PrevUnknown)
			}
		}
	}
}

func TestEventsCarryPreviousValuesThatAreNotCached(t *testing.T) {
	mem := newMemory()
	s, err := Load(mem.snapshot(), mem, Config{ValueCacheBytes: -1}, newLeases())
	if err != nil {
		t.Fatal(err)
	}
	mustPut(t, s, "k", "stored")
	s.Publish(mem.snapshot())
	mustPut(t, s, "k", "unpublished")
	if _, err := s.DeleteRange(&wire.DeleteRangeRequest{Key: []byte("k")}); err != nil {
		t.Fatal(err)
	}
	events := s.TakeEvents()
	for i, want := range []string{"stored", "unpublished"} {
		if ev := events[i+1]; ev.PrevUnknown || string(recordValue(ev.Prev)) != want {
			t.Errorf("event at revision %d: previous record %q, want the value %q", ev.Rev, ev.Prev, want)
		}
	}
}

// TestPrevOnlyWhereWanted: the events of a change bring the record before while somebody wants that; the caller
// that asks for it gets it either way.
func TestPrevOnlyWhereWanted(t *testing.T) {
	wanted := false
	mem := newMemory()
	s, err := Load(mem.snapshot(), mem, Config{PrevWanted: func() bool { return wanted }}, newLeases())
	if err != nil {
		t.Fatal(err)
	}
	mustPut(t, s, "k", "one")
	if ev := s.TakeEvents()[0]; ev.PrevUnknown || ev.Prev != nil {
		t.Errorf("creation: unknown %v, %q before", ev.PrevUnknown, ev.Prev)
	}
	for _, wanted = range []bool{false, true} {
		before := s.Revision()
		s.Publish(mem.snapshot())
		res, err := s.Put(&wire.PutRequest{Key: []byte("k"), Value: []byte("more"), PrevKV: true})
		if err != nil || len(res.Body) < len("k")+len("one") {
			t.Fatalf("an answer of %d bytes, %v", len(res.Body), err)
		}
		ev := s.TakeEvents()[0]
		if ev.PrevUnknown == wanted || (ev.Prev != nil) != wanted {
			t.Errorf("wanted %v: unknown %v, %q before", wanted, ev.PrevUnknown, ev.Prev)
		}
		old, ok := s.Publish(mem.snapshot()).Get([]byte("k"), before)
		if !ok || wanted && string(ev.Prev) != string(old) {
			t.Errorf("event has %q, the store %q before, %v", ev.Prev, old, ok)
		}
	}
}
