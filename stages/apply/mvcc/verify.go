package mvcc

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"runtime/debug"

	"sluice/stages/apply/backend"
	"sluice/stages/wire"
)

// Verify reads every record in r and reports the first that is invalid or missing as damage. It makes the same
// checks as Load, and stops early if ctx ends.
func Verify(ctx context.Context, r backend.Reader) error {
	return verify(ctx, r, func(*storedRecord) {})
}

// verify is Verify, and calls visit with each record that has passed.
func verify(ctx context.Context, r backend.Reader, visit func(*storedRecord)) (err error) {
	defer backend.Catch(r, &err, debug.SetPanicOnFault(true))
	finished, scheduled, err := compactionRevisions(r)
	if err != nil {
		return backend.Report(r, err)
	}
	compactRev := max(finished, scheduled)
	order := sequenceAfter(compactRev)
	lineages, seed := map[[2]uint64]lineage{}, [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}
	var rec storedRecord
	backend.ScanRecords(r, "checking the database's records", func(key, value []byte) bool {
		if err = rec.read(key, value); err == nil {
			err = order.add(rec.rev, value)
		}
		if err == nil && rec.rev.main > compactRev {
			id := [2]uint64{maphash.Bytes(seed[0], rec.kv.Key), maphash.Bytes(seed[1], rec.kv.Key)} // keys can be long
			l := lineages[id]
			err = l.add(rec.rev, rec.kv.CreateRevision, rec.kv.Version, compactRev)
			lineages[id] = l
		}
		if err == nil {
			visit(&rec)
		}
		return err == nil && ctx.Err() == nil
	})
	return cmp.Or(backend.Report(r, err), ctx.Err())
}

func compactionRevisions(r backend.Reader) (finished, scheduled int64, err error) {
	if finished, err = metaRevision(r, metaFinished); err == nil {
		scheduled, err = metaRevision(r, metaScheduled)
	}
	return finished, scheduled, err
}

func recordError(rev revision, problem string) error {
	return fmt.Errorf("record %d.%d (revision %d) %s", rev.main, rev.number(), rev.main, problem)
}

// readRecord decodes and checks one key and value of bucket key.
func readRecord(key, value []byte) (rev revision, kv wire.KeyValue, err error) {
	if rev, err = readRevision(key); err == nil {
		err = checkRecord(&kv, rev, value)
	}
	return rev, kv, err
}

// storedRecord is one key and value of bucket key, with their decoded forms.
type storedRecord struct {
	key, value []byte
	rev        revision
	kv         wire.KeyValue
}

// read is readRecord into s.
func (s *storedRecord) read(key, value []byte) (err error) {
	s.key, s.value = key, value
	s.rev, s.kv, err = readRecord(key, value)
	return err
}

// checkRecord decodes value into kv and checks that it can be the record of rev. An empty value passes: a restore
// that bumps the revision writes one.
func checkRecord(kv *wire.KeyValue, rev revision, value []byte) error {
	switch err := kv.Decode(value); {
	case err != nil:
		return recordError(rev, "cannot be decoded: "+err.Error())
	case kv.Size() != len(value):
		return recordError(rev, "has unknown or repeated fields")
	case len(value) == 0:
	case rev.deleted():
		if len(value) != wire.SizeBytesField(1, len(kv.Key)) {
			return recordError(rev, "is a tombstone that holds more than a key")
		}
	case kv.ModRevision != rev.main:
		return recordError(rev, fmt.Sprintf("has mod revision %d", kv.ModRevision))
	case kv.Version < 1, kv.CreateRevision < 1, kv.CreateRevision > rev.main,
		kv.Version == 1 && kv.CreateRevision != rev.main:
		return recordError(rev, fmt.Sprintf("has version %d and create revision %d", kv.Version, kv.CreateRevision))
	}
	return nil
}

// sequence checks that no record is missing above a revision that compaction has not passed. Every revision there has
// at least one record, and the records of a revision are numbered from 0.
type sequence struct {
	floor int64
	last  revision
}

func sequenceAfter(floor int64) sequence {
	floor = max(floor, 1) // the first write has revision 2
	return sequence{floor: floor, last: revision{main: floor}}
}

func (s *sequence) add(rev revision, value []byte) error {
	if rev.main <= s.floor {
		return nil
	}
	want := revision{main: s.last.main + 1}
	if rev.main == s.last.main {
		want = revision{rev.main, s.last.number() + 1}
	}
	if rev.compare(want) != 0 || len(value) == 0 && !rev.deleted() {
		return recordError(want, "is missing")
	}
	s.last = rev
	return nil
}

// reached checks that the sequence includes main revision rev.
func (s *sequence) reached(rev int64) error {
	if s.last.main < rev {
		return recordError(revision{main: s.last.main + 1}, "is missing")
	}
	return nil
}

// abort reports a non-nil err as damage and panics with it. backend.Catch turns the panic into the error of a read.
// In apply it ends the stage, so that a local fault never becomes the result of an entry.
func (st *state) abort(err error) {
	if err != nil {
		panic(backend.Report(st.reader, err))
	}
}

// matches reports whether kv, of size encoded bytes, is the newest record of e.
func (e *entry) matches(kv *wire.KeyValue, size int) bool {
	return size == int(e.size) && kv.Size() == size && kv.ModRevision == e.main &&
		kv.CreateRevision == e.create && kv.Version == e.version && kv.Lease == e.lease
}

// checkShape aborts unless value is record r of key in everything but its checksum. newest is the key's entry.
func (st *state) checkShape(key []byte, r record, newest *entry, value []byte) {
	rev := r.revision()
	if value == nil {
		st.abort(recordError(rev, "is missing"))
	}
	var kv wire.KeyValue
	st.abort(checkRecord(&kv, rev, value))
	if len(value) != int(r.size) || !bytes.Equal(kv.Key, key) ||
		rev == newest.revision() && len(value) > 0 && !newest.matches(&kv, len(value)) {
		st.abort(recordError(rev, "has changed since it was written"))
	}
}

// decodeRecalled decodes a record that Recall copied from the file. The copy does not know its revision, so Verify
// looks for it.
func (s *Store) decodeRecalled(kv *wire.KeyValue, value []byte) {
	if err := kv.Decode(value); err != nil {
		s.abort(cmp.Or(Verify(context.Background(), s.reader), fmt.Errorf("a record cannot be decoded: %w", err)))
	}
}
