package backend

import (
	"bytes"
	"math/rand/v2"
	"os"
	"testing"
	"unsafe"

	"sluice/stages/apply/backend/internal/boltfile"
)

// requestLog is a database in memory, and the read-ahead that was requested of it.
type requestLog struct {
	data     []byte
	tree     *boltfile.File
	records  boltfile.Bucket
	pages    map[int]bool
	requests int
}

// logRequests writes a database, and then deletes random records, which scatters its pages.
func logRequests(t *testing.T, records, valueBytes, deletes int) *requestLog {
	t.Helper()
	path, value := dbPath(t), bytes.Repeat([]byte("v"), valueBytes)
	b := start(t, Config{Path: path, UnsafeNoFsync: true})
	for i := range records {
		b.Writer().Put(Key, revKey(int64(i), 0), value)
	}
	b.commit(1)
	random := rand.New(rand.NewPCG(1, 2))
	for i := range deletes {
		b.Writer().Delete(Key, revKey(random.Int64N(int64(records)), 0))
		if i%50 == 0 {
			b.commit(uint64(2 + i))
		}
	}
	b.shutInOrder()
	l := &requestLog{pages: map[int]bool{}}
	var err error
	if l.data, err = os.ReadFile(path); err != nil {
		t.Fatal(err)
	}
	if l.tree, err = boltfile.Open(l.data); err != nil {
		t.Fatal(err)
	}
	l.tree.ReadAhead(func(offset, size int64) {
		l.requests++
		for id := int(offset) / newPageBytes; id*newPageBytes < int(offset+size); id++ {
			l.pages[id] = true
		}
	})
	if l.records, err = l.tree.Bucket([]byte(Key.String())); err != nil {
		t.Fatal(err)
	}
	return l
}

// covers reports whether all pages of a value have been requested.
func (l *requestLog) covers(value []byte) bool {
	first := int(uintptr(unsafe.Pointer(&value[0])) - uintptr(unsafe.Pointer(&l.data[0])))
	for id := first / newPageBytes; id*newPageBytes < first+len(value); id++ {
		if !l.pages[id] {
			return false
		}
	}
	return true
}

// A compaction and a defragmentation scan in short steps, each with a new cursor. Only the first 64 leaves, of at most
// four records each, may be read without a request.
func TestScanInStepsRequestsItsPagesAhead(t *testing.T) {
	for name, c := range map[string]struct{ records, valueBytes, deletes int }{
		"contiguous":   {6000, newPageBytes / 4, 0},
		"scattered":    {6000, newPageBytes / 4, 1500},
		"large values": {600, 40_000, 100},
	} {
		t.Run(name, func(t *testing.T) {
			l := logRequests(t, c.records, c.valueBytes, c.deletes)
			read, missed := 0, 0
			for cursor := l.records.Seek(nil); cursor.Key != nil; cursor.Next() {
				read++
				if read%100 == 0 {
					cursor = l.records.Seek(cursor.Key)
				}
				if !l.covers(cursor.Value) {
					missed++
				}
			}
			if read < c.records-c.deletes || missed > 64*4 {
				t.Errorf("%d of %d records were read without a request", missed, read)
			}
			if c.deletes == 0 && l.requests > read/50 {
				t.Errorf("%d requests for %d contiguous records, want at most one per 50", l.requests, read)
			}
		})
	}
}

func TestVerifyRequestsItsPagesAheadAndLookupsDoNot(t *testing.T) {
	const records = 3000
	l := logRequests(t, records, newPageBytes/4, 0)
	var values [][]byte
	for i := range int64(records) {
		value, err := l.records.Get(revKey(i, 0))
		if err != nil || !bytes.Equal(l.records.Seek(revKey(i, 0)).Value, value) {
			t.Fatalf("record %d: Get and Seek differ, error %v", i, err)
		}
		values = append(values, value)
	}
	if l.requests != 0 {
		t.Errorf("lookups made %d requests", l.requests)
	}
	if err := l.tree.Verify(); err != nil {
		t.Fatal(err)
	}
	for i, value := range values {
		if !l.covers(value) {
			t.Fatalf("Verify did not request record %d", i)
		}
	}
}

func TestReadOfAWholeFileHasAtMostTwoWindowsInFlight(t *testing.T) {
	for _, total := range []int64{1, readWindowBytes, 2 * readWindowBytes, 9*readWindowBytes + 1} {
		var requested, awaited int64
		advance := func(position *int64) func(offset, size int64) {
			return func(offset, size int64) {
				*position += size
				if *position != offset+size || requested < awaited || requested-awaited > 2*readWindowBytes {
					t.Fatalf("at %d of %d bytes: %d are requested and %d awaited", offset, total, requested, awaited)
				}
			}
		}
		inWindows(total, advance(&requested), advance(&awaited))
		if requested != total || awaited != total {
			t.Errorf("requested %d and awaited %d of %d bytes", requested, awaited, total)
		}
	}
}

func TestPagesOfADeleteAreRequestedUnlessTheyAreCached(t *testing.T) {
	l := logRequests(t, 150, newPageBytes/4, 40) // all leaves have one parent
	for c := l.records.Seek(nil); c.Key != nil; {
		before := c.Key
		c.Next()
		if c.Key == nil {
			break
		}
		clear(l.pages)
		l.records.RequestAround(before, 1, func(_, _ int64) bool { return true })
		if len(l.pages) > 0 {
			t.Fatalf("requested %d cached pages", len(l.pages))
		}
		l.records.RequestAround(before, 1, func(_, _ int64) bool { return false })
		check := boltfile.WriteCheck{Bucket: l.records, Pages: map[uint64]int{}}
		err := check.Key(c.Key)
		for id := range l.pages {
			delete(check.Pages, uint64(id))
		}
		if err != nil || len(check.Pages) > 1 {
			t.Fatalf("a delete of %x reads %v without a request, want only the parent; error %v", c.Key, check.Pages, err)
		}
	}
}
