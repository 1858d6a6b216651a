//go:build integration || long

package mvcc

import (
	"bytes"
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/internal/changed"
	"sluice/stages/apply/backend"
	"sluice/stages/wire"
	"sluice/tests/testkit/longtest"
)

// twins are two stores that get the same requests. Values change in the backend of the second.
type twins struct {
	*random // generates the requests, and holds the sound store
	damaged *Store
	file    *memory
	log     changeLog
	refused int
}

func (w *twins) restart() {
	var err error
	cfg := Config{ValueCacheBytes: []int64{-1, 0}[w.IntN(2)], Changed: &w.log}
	if w.damaged, err = Load(w.file.snapshot(), w.file, cfg, newLeases(leaseIDs...)); err != nil {
		w.Fatal(err)
	}
	if w.IntN(2) == 0 {
		w.changeValue() // before it is cached
	}
	w.damaged.Publish(w.file.snapshot())
	for recall, done := w.damaged.Recall(), false; recall != nil && !done; {
		var slab *Recalled
		slab, done = recall.NextFrom(w.file, 1000)
		if slab != nil {
			w.damaged.Adopt(slab, 1000)
		}
	}
}

// changeValue puts a byte that no generated value has into one of the last records.
func (w *twins) changeValue() {
	from := revision{main: max(0, w.s.Revision()-w.Int64N(20))}
	w.file.snapshot().Scan(backend.Key, from.append(nil), nil, func(key, value []byte) bool {
		value = bytes.Clone(value)
		stored := recordValue(value)
		if len(stored) > 0 {
			stored[w.IntN(len(stored))] = '!'
			w.file.Put(backend.Key, key, value)
		}
		return len(stored) == 0
	})
}

// expect requires the sound store's response, or a refusal because of a changed value.
func (w *twins) expect(got, want []byte, err, wantErr error) {
	w.Helper()
	switch {
	case errors.Is(err, changed.Err) && wantErr == nil:
		w.refused++
	case !errors.Is(err, wantErr) || !bytes.Equal(got, want):
		w.Fatalf("got %q, %v; want %q, %v", got, err, want, wantErr)
	}
}

func (w *twins) write() {
	put, remove, txn := w.putRequest(), w.deleteRequest(), w.txnRequest(1)
	if kv, ok := w.s.Publish(w.mem.snapshot()).Get(put.Key, 0); ok && w.IntN(2) == 0 { // a compare that holds
		txn.Compare = []wire.Compare{{
			Key: put.Key, Target: int32(pb.Compare_VALUE), Operand: wire.OperandValue, Value: bytes.Clone(recordValue(kv)),
		}}
	}
	apply := []func(*Store) (Result, error){
		func(s *Store) (Result, error) { return s.Put(put) },
		func(s *Store) (Result, error) { return s.Put(put) },
		func(s *Store) (Result, error) { return s.DeleteRange(remove) },
		func(s *Store) (Result, error) { return s.Txn(txn) },
	}[w.IntN(4)]
	want, wantErr := apply(w.s)
	got, err := apply(w.damaged)
	w.model.rev = want.Revision
	if w.log.decided {
		return
	}
	w.expect(got.Body, want.Body, err, wantErr)
	if got.Revision != want.Revision {
		w.Fatalf("the write leads to revision %d instead of %d", got.Revision, want.Revision)
	}
	sound := w.s.TakeEvents()
	for i, ev := range w.damaged.TakeEvents() {
		if !bytes.Equal(ev.KV, sound[i].KV) || !ev.PrevUnknown && !bytes.Equal(ev.Prev, sound[i].Prev) {
			w.Fatalf("event %+v, want %+v", ev, sound[i])
		}
	}
}

func (w *twins) read() {
	sound, view := w.s.Publish(w.mem.snapshot()), w.damaged.Publish(w.file.snapshot())
	request := w.rangeRequest(sound.CompactRevision(), sound.Revision())
	var got, want buffer
	err, wantErr := view.Range(request, &got), sound.Range(request, &want)
	w.expect(got, want, err, wantErr)

	var events [][]byte
	from := max(sound.CompactRevision()+1, sound.Revision()-5)
	wantErr = sound.History(from, newest, func(ev *wire.Event) bool {
		events = append(events, ev.KV)
		return true
	})
	err = view.History(from, newest, func(ev *wire.Event) bool {
		refused := ev.Type == wire.EventPut && view.CheckValue(ev.Key, ev.Rev, ev.KV) != nil
		if !refused && !bytes.Equal(ev.KV, events[0]) {
			w.Fatalf("the event %q passes; want %q", ev.KV, events[0])
		}
		events = events[1:]
		return true
	})
	w.expect(nil, nil, err, wantErr)
}

func TestChangedValuesAreNeverServedAndWritesKeepTheirEffect(t *testing.T) {
	refused := 0
	for seed := range uint64(longtest.Pick(100, 1000)) {
		w := &twins{random: newRandom(t, seed, Config{}, 0, 12), file: newMemory()}
		w.restart()
		for step := 0; step < 150 && !w.log.decided; step++ { // after that, the member is fenced
			switch w.IntN(40) {
			case 0, 1:
				w.changeValue()
			case 2: // a start cannot see damage that no scrub has found
				_, _ = w.damaged.Publish(w.file.snapshot()).CheckSlice(w.file, Position{}, 1<<30)
				w.restart()
			case 3:
				if rev := w.s.Revision() - w.Int64N(5); rev > max(w.model.compact, 0) {
					compact(t, w.s, w.mem, rev, 10)
					compact(t, w.damaged, w.file, rev, 10)
					w.model.compact = rev
				}
			}
			w.read()
			w.write()
		}
		refused += w.refused
	}
	if refused < 100 {
		t.Errorf("only %d requests met a changed value", refused)
	}
}
