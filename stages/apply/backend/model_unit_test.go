package backend

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

// A buffer alone: every prefix that was shown stays as it was.
func TestLayerIsImmutable(t *testing.T) {
	b := newBuffer(0)
	b.add(Key, revKey(1, 0), []byte("1"))
	b.add(Lease, []byte("l"), []byte("1"))
	first := b.layer()
	b.add(Key, revKey(2, 0), []byte("2"))
	b.add(Key, revKey(1, 0), nil)
	b.add(Lease, []byte("l"), []byte("2"))
	b.add(Key, revKey(1, 1), []byte("back")) // behind the run's end: not in order
	second := b.layer()

	type answer struct {
		value string
		found bool
	}
	for _, c := range []struct {
		l    layer
		b    Bucket
		key  []byte
		want answer
	}{
		{first, Key, revKey(1, 0), answer{"1", true}},
		{first, Key, revKey(2, 0), answer{"", false}},
		{first, Key, revKey(1, 1), answer{"", false}},
		{first, Lease, []byte("l"), answer{"1", true}},
		{second, Key, revKey(1, 0), answer{"", true}},
		{second, Key, revKey(2, 0), answer{"2", true}},
		{second, Key, revKey(1, 1), answer{"back", true}},
		{second, Lease, []byte("l"), answer{"2", true}},
	} {
		value, found := c.l.get(c.b, c.key)
		if got := (answer{string(value), found}); got != c.want {
			t.Errorf("%s %x: %v, want %v", c.b, c.key, got, c.want)
		}
	}
}

// A key written again after its deletion, in an order that no revision has, still ends as written last.
func TestRunTakesOnlyLargerKeys(t *testing.T) {
	b := newBuffer(0)
	b.add(Key, revKey(5, 0), nil)
	b.add(Key, revKey(5, 0), []byte("again"))
	b.add(Key, revKey(4, 0), []byte("lower"))
	b.add(Key, revKey(6, 0), []byte("run"))
	if len(b.run) != 1 {
		t.Fatalf("run of %d, want only revision 6", len(b.run))
	}
	var got []string
	err := b.changes(func(c change) error {
		got = append(got, string(c.value))
		return nil
	})
	if want := []string{"run", "lower", "again"}; err != nil || !slices.Equal(got, want) {
		t.Fatalf("changes %q (%v), want %q", got, err, want)
	}
	stop := errors.New("stop")
	if err := b.changes(func(change) error { return stop }); err != stop {
		t.Fatalf("changes went on after an error: %v", err)
	}
}

// Scans go through a tree in chunks, and layers shadow each other across the chunks' borders.
func TestScanAcrossChunks(t *testing.T) {
	low, high := newBuffer(0), newBuffer(0)
	key := func(i int) []byte { return fmt.Appendf(nil, "%03d", i) }
	for i := range 5 * restChunk {
		low.add(Lease, key(i), []byte("low"))
		low.add(Members, key(i), []byte("other bucket"))
	}
	for i := restChunk - 1; i < 4*restChunk; i += 2 {
		high.add(Lease, key(i), nil)
		high.add(Lease, key(i+1), []byte("high"))
	}
	sources := []source{
		newRestSource(high.layer().rest, Lease, key(5)), newRestSource(low.layer().rest, Lease, key(5)),
	}
	next := 5
	merge(sources, key(5*restChunk-1), func(k, v []byte) bool {
		want := "low"
		if next >= restChunk-1 && next <= 4*restChunk {
			if (next-restChunk)%2 != 0 {
				next++ // deleted
			}
			want = "high"
		}
		if next > 4*restChunk {
			want = "low"
		}
		if string(k) != string(key(next)) || string(v) != want {
			t.Fatalf("%q = %q, want %q = %q", k, v, key(next), want)
		}
		next++
		return true
	})
	if next != 5*restChunk-1 {
		t.Errorf("ended before %d", next)
	}
}
