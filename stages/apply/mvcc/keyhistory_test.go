package mvcc

import (
	"fmt"
	"slices"
	"testing"

	"sluice/stages/wire"
)

type keyRanges [][2][]byte

func (rs keyRanges) all(yield func(key, end []byte) bool) {
	for _, r := range rs {
		if !yield(r[0], r[1]) {
			return
		}
	}
}

// historyOf compares HistoryOf for random ranges with the model, unless it declines.
func (r *random) historyOf(h held, from, to int64) {
	r.Helper()
	var ranges keyRanges
	for range 1 + r.IntN(3) {
		key, end := r.span()
		ranges = append(ranges, [2][]byte{key, end})
	}
	var want []change
	for _, c := range r.model.log[:h.logged] {
		inRange := slices.ContainsFunc(ranges, func(s [2][]byte) bool { return inSpan(c.key, s[0], s[1]) })
		if inRange && from <= c.rev && c.rev <= to {
			want = append(want, c)
		}
	}
	n := 0
	done, err := h.v.HistoryOf(ranges.all, from, to, 1<<20, func(ev *wire.Event) bool {
		if n == len(want) {
			r.Fatalf("history of %q, %d-%d: unexpected %+v", ranges, from, to, ev)
		}
		r.sameEvent(ev, want[n], h.v)
		n++
		return true
	})
	if err != nil || done && n != len(want) || !done && n > 0 {
		r.Fatalf("history of %q, %d-%d: %d events, want %d; done %t, %v", ranges, from, to, n, len(want), done, err)
	}
}

func TestHistoryOfQuietKeysComesFromTheIndex(t *testing.T) {
	mem := newMemory()
	s, err := Load(mem.snapshot(), mem, Config{}, newLeases())
	if err != nil {
		t.Fatal(err)
	}
	mustPut(t, s, "quiet", "1")
	for range 1000 {
		mustPut(t, s, "busy", "v")
	}
	if _, err := s.DeleteRange(&wire.DeleteRangeRequest{Key: []byte("quiet")}); err != nil {
		t.Fatal(err)
	}
	mustPut(t, s, "quiet", "2")
	v := s.Publish(mem.snapshot())

	var got []string
	record := func(ev *wire.Event) bool {
		got = append(got, fmt.Sprint(ev.Rev, " ", ev.Type == wire.EventPut))
		return true
	}
	overlapping := keyRanges{{[]byte("quiet"), nil}, {[]byte("q"), []byte("r")}}
	done, err := v.HistoryOf(overlapping.all, 2, v.Revision(), 100, record)
	if want := []string{"2 true", "1003 false", "1004 true"}; !done || err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, done %t, %v; want %q", got, done, err, want)
	}
	got = nil
	if done, err := v.HistoryOf(keyRanges{{[]byte("busy"), nil}}.all, 2, v.Revision(), 100, record); done || got != nil {
		t.Errorf("a busy key gave %d events, done %t, %v; want it left to a scan", len(got), done, err)
	}
}
