package recording

import (
	"cmp"
	"errors"
	"slices"
	"time"
)

// Recording is a file in memory.
type Recording struct {
	Summary
	Keys     []Key   // in order: those that existed, and those that were written
	Writes   []Write // in the order of time
	Leases   int     // the highest Lease of a key or write
	ValueMax int
}

// Key is a key as it was at the start.
type Key struct {
	Name        string
	Size, Lease int32 // Lease counts from 1
	Exists      bool
}

// Write is a put or a deletion.
type Write struct {
	At               time.Duration
	Key, Size, Lease int32 // Key is an index of Keys
	Deleted, Joined  bool  // see Change
}

// Length returns the time that the writes cover.
func (r Summary) Length() time.Duration { return time.Duration(r.Seconds * float64(time.Second)) }

// SmallestKeys returns the indexes of as many of the smallest keys as have a mean size of up to bytes. That figure is
// only an estimate, so it also returns those that are nearly as small as the smallest.
func (r *Recording) SmallestKeys(bytes float64) []int32 {
	size := func(i int32) int { return len(r.Keys[i].Name) + int(r.Keys[i].Size) }
	keys, sum := make([]int32, len(r.Keys)), 0
	for i := range keys {
		keys[i] = int32(i)
	}
	slices.SortFunc(keys, func(a, b int32) int { return size(a) - size(b) })
	for n, i := range keys {
		sum += size(i)
		if float64(sum) > max(bytes, 1.5*float64(size(keys[0])))*float64(n+1) {
			return keys[:n]
		}
	}
	return keys
}

// builder collects the lines of a file.
type builder struct {
	Recording
	keys   map[string]int32
	leases map[int64]int32
}

func newBuilder() *builder { return &builder{keys: map[string]int32{}, leases: map[int64]int32{0: 0}} }

func (b *builder) add(l line, ended bool) error {
	switch c := l.Change; {
	case ended:
		return errors.New("data follows the summary")
	case l.End != nil:
		l.End.Header, l.End.Totals = b.Header, b.Totals
		b.Summary = *l.End
		return b.checkSummary()
	case c == nil || len(c.Key) == 0 || c.Size < 0 || c.Size > valueBytesMax || c.Micros < 0 ||
		c.Micros > 2*DurationMax.Microseconds():
		return errors.New("a key, size or time is impossible")
	}
	b.addChange(l.Change)
	return nil
}

func (b *builder) checkSummary() error {
	const requestsMax, totalMax = 5e6, 1e12 // per second; one request can cause many events and bytes
	within := func(limit float64, numbers ...float64) bool {
		return slices.Min(numbers) >= 0 && slices.Max(numbers) <= limit
	}
	r := cmp.Or(b.Rates, new(Rates))
	if !within(1, b.Share) || !within(2*DurationMax.Seconds(), b.Seconds) ||
		!within(requestsMax, r.Reads, r.Txns, r.PlainWrites, r.Entries, r.Grants, r.Renewals) ||
		!within(totalMax, r.Events, r.SentBytes, r.Watchers) ||
		len(b.Writes) > 0 && b.Writes[len(b.Writes)-1].At > b.Length()+time.Millisecond {
		return errors.New("the summary is impossible")
	}
	return nil
}

func (b *builder) addChange(c *Change) {
	lease, known := b.leases[c.Lease]
	if !known {
		b.Leases++
		lease, b.leases[c.Lease] = int32(b.Leases), int32(b.Leases)
	}
	key, known := b.keys[string(c.Key)]
	if !known {
		// A key that is first seen in a deletion was created while the others were being listed.
		k := Key{Name: string(c.Key), Size: int32(c.Size), Lease: lease, Exists: c.Micros == 0 || c.Deleted}
		key, b.keys[k.Name], b.Keys = int32(len(b.Keys)), int32(len(b.Keys)), append(b.Keys, k)
	}
	b.count(c)
	b.ValueMax = max(b.ValueMax, c.Size)
	if c.Micros == 0 {
		return
	}
	w := Write{time.Duration(c.Micros) * time.Microsecond, key, int32(c.Size), lease, c.Deleted, c.Joined && b.Writes != nil}
	b.Writes = append(b.Writes, w)
}

// finish sorts the keys.
func (b *builder) finish() *Recording {
	slices.SortFunc(b.Keys, func(x, y Key) int { return cmp.Compare(x.Name, y.Name) })
	position := make([]int32, len(b.Keys))
	for i, k := range b.Keys {
		position[b.keys[k.Name]] = int32(i)
	}
	for i, w := range b.Writes {
		b.Writes[i].Key = position[w.Key]
	}
	return new(b.Recording)
}
