package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"testing"

	"sluice/internal/changed"
	"sluice/stages/apply/backend"
	"sluice/tests/testkit/longtest"
)

// verifyThenCompare is the plain form of VerifyAndCompare: one scan for each job.
func verifyThenCompare(t *testing.T, r backend.Reader, with Comparison) (difference, err error) {
	err = Verify(t.Context(), r)
	for from := (Position{Last: with.Last}); err == nil && difference == nil && from != (Position{}); {
		view, release := with.Acquire()
		var slice SliceDigest
		slice, difference = view.CheckSlice(r, from, with.BytesPerView)
		release()
		from = slice.Next
	}
	return difference, err
}

// grow makes random writes and compactions.
func (r *random) grow(steps int) {
	for range steps {
		switch rev := r.s.Revision() - r.Int64N(10); {
		case r.IntN(30) == 0 && rev > max(r.s.CompactRevision(), 0):
			compact(r.T, r.s, r.mem, rev, 10)
		case r.IntN(2) == 0:
			_, _ = r.s.Txn(r.txnRequest(1)) // some requests are invalid
		case r.IntN(4) == 0:
			_, _ = r.s.DeleteRange(r.deleteRequest())
		default:
			_, _ = r.s.Put(r.putRequest())
		}
		r.s.Publish(r.mem.snapshot())
	}
}

// damageRecord deletes a record of image, or changes a bit of its key or value.
func (r *random) damageRecord(image *memory) {
	var records []pair
	image.Scan(backend.Key, nil, nil, func(key, value []byte) bool {
		records = append(records, pair{bytes.Clone(key), bytes.Clone(value)})
		return true
	})
	if len(records) == 0 {
		return
	}
	victim := records[r.IntN(len(records))]
	image.Delete(backend.Key, victim.key)
	switch r.IntN(6) {
	case 0:
		return
	case 1:
		victim.key[r.IntN(len(victim.key))] ^= 1 << r.IntN(8)
	default:
		victim.value[r.IntN(len(victim.value))] ^= 1 << r.IntN(8)
	}
	image.Put(backend.Key, victim.key, victim.value)
}

// damagedImage is a copy of a store's database, with the views that a check of it gets while the store moves on.
type damagedImage struct {
	image *memory
	last  int64
	views []*View
	log   changeLog
}

func newDamagedImage(t *testing.T, seed uint64) *damagedImage {
	d := new(damagedImage)
	r := newRandom(t, seed, Config{Changed: &d.log, ValueCacheBytes: -int64(seed % 2)}, 0, 12)
	r.grow(r.IntN(80))
	d.last = r.s.Revision()
	r.grow(r.IntN(3))
	d.image = r.mem.snapshot()
	for range r.IntN(3) {
		r.damageRecord(d.image)
	}
	for range 4 {
		d.views = append(d.views, r.s.Publish(r.mem.snapshot()))
		r.grow(r.IntN(6))
	}
	return d
}

// findings are everything that a check makes known.
type findings struct {
	err, difference string
	changed         []changed.Value
	views           int
}

type imageCheck func(backend.Reader, Comparison) (difference, err error)

func (d *damagedImage) check(t *testing.T, bytesPerView int64, check imageCheck) (v findings) {
	d.log.known = nil
	held := 0
	acquire := func() (*View, func()) {
		view := d.views[min(v.views, len(d.views)-1)]
		v.views++
		held++
		return view, func() { held-- }
	}
	difference, err := check(d.image, Comparison{Last: d.last, BytesPerView: bytesPerView, Acquire: acquire})
	if held != 0 {
		t.Fatalf("%d views are still held", held)
	}
	if err != nil { // the member stops, so it does not matter how far the comparison has come
		return findings{err: err.Error()}
	}
	v.changed = d.log.known
	if difference != nil {
		v.difference = difference.Error()
	}
	return v
}

func TestOneScanFindsWhatTwoScansFind(t *testing.T) {
	one := func(r backend.Reader, c Comparison) (error, error) { return VerifyAndCompare(t.Context(), r, c) }
	two := func(r backend.Reader, c Comparison) (error, error) { return verifyThenCompare(t, r, c) }
	outcomes := map[string]int{}
	for seed := range uint64(longtest.Pick(400, 10000)) {
		d := newDamagedImage(t, seed)
		for _, bytesPerView := range []int64{1, 500, 1 << 30} {
			got, want := d.check(t, bytesPerView, one), d.check(t, bytesPerView, two)
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d, %d bytes per view: got %+v, want %+v", seed, bytesPerView, got, want)
			}
			outcomes[fmt.Sprint(got.err != "", got.difference != "", len(got.changed) > 0)]++
		}
	}
	for name, outcome := range map[string]string{
		"sound": "false false false", "invalid": "true false false",
		"different": "false true false", "changed": "false true true",
	} {
		if outcomes[outcome] < 20 {
			t.Errorf("only %d images were %s", outcomes[outcome], name)
		}
	}
}

func TestComparisonWithEndedStoreFails(t *testing.T) {
	r := newRandom(t, 1, Config{}, 0, 12)
	r.grow(20)
	view := r.s.Publish(r.mem.snapshot())
	for _, views := range [][]*View{{view.Ended()}, {view, view.Ended()}} {
		held := 0
		acquire := func() (v *View, release func()) {
			v, views = views[0], views[1:]
			held++
			return v, func() { held-- }
		}
		with := Comparison{Last: view.Revision(), BytesPerView: 1, Acquire: acquire}
		difference, err := VerifyAndCompare(t.Context(), r.mem, with)
		if err != nil || !errors.Is(difference, ErrEnded) || held != 0 {
			t.Errorf("got %v, %v with %d views held, want ErrEnded as the difference", difference, err, held)
		}
	}
}

func TestCompactionThatDeletesASurvivorHasStrayed(t *testing.T) {
	r := newRandom(t, 1, Config{}, 0, 12)
	r.grow(100)
	if r.s.Publish(r.mem.snapshot()).CompactionStrayed() {
		t.Fatal("a sound compaction has strayed")
	}
	for before := r.s.Revision(); r.s.Revision() == before; { // the last survivor must be a put
		_, _ = r.s.Put(r.putRequest()) // some requests are invalid
	}
	err := r.s.Compact(r.s.Revision())
	if err != nil {
		t.Fatal(err)
	}
	view := r.s.Publish(r.mem.snapshot())
	c := r.s.NextCompaction()
	deletes, done := c.Next(view, 1)
	c.keep = c.keep[:len(c.keep)-1] // as a fault in memory would
	for r.s.CompactionDeletes(deletes); !done; r.s.CompactionDeletes(deletes) {
		deletes, done = c.Next(view, 100)
	}
	r.s.FinishCompaction(c)
	if !r.s.Publish(r.mem.snapshot()).CompactionStrayed() {
		t.Error("the loss of a record went unnoticed")
	}
}
