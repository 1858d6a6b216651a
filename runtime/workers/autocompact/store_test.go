package autocompact

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	bolt "go.etcd.io/bbolt"

	"sluice/stages/apply/backend"
	"sluice/stages/apply/mvcc"
	"sluice/stages/wire"
)

// store is the real index on a real bbolt file, because the file's growth depends on how bbolt reuses pages.
type store struct {
	*mvcc.Store
	t     *testing.T
	db    *bolt.DB
	tx    *bolt.Tx // always open
	dirty bool
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openFile(t *testing.T, path string) *bolt.DB {
	db, err := bolt.Open(path, 0o600, &bolt.Options{
		NoSync: true, NoGrowSync: true, NoFreelistSync: true, FreelistType: bolt.FreelistMapType, InitialMmapSize: 1 << 26,
	})
	check(t, err)
	return db
}

func openStore(t *testing.T) *store {
	s := &store{t: t, db: openFile(t, filepath.Join(t.TempDir(), "db"))}
	s.begin()
	t.Cleanup(func() { check(t, errors.Join(s.tx.Rollback(), s.db.Close())) })
	var err error
	s.Store, err = mvcc.Load(file{s}, file{s}, mvcc.Config{ValueCacheBytes: -1}, nil)
	check(t, err)
	return s
}

func (s *store) begin() {
	var err error
	s.tx, err = s.db.Begin(true)
	check(s.t, err)
	s.dirty = false
}

func (s *store) defragment() {
	old, path := s.db, s.db.Path()
	s.db = openFile(s.t, filepath.Join(s.t.TempDir(), "db"))
	check(s.t, errors.Join(s.tx.Commit(), bolt.Compact(s.db, old, 0), old.Close(), os.Remove(path)))
	s.begin()
}

// file is the store's backend.
type file struct{ *store }

func (f file) bucket(b backend.Bucket) *bolt.Bucket {
	bucket, err := f.tx.CreateBucketIfNotExists([]byte(b.String()))
	check(f.t, err)
	bucket.FillPercent, f.dirty = 0.9, true
	return bucket
}

func (f file) Put(b backend.Bucket, key, value []byte) { check(f.t, f.bucket(b).Put(key, value)) }
func (f file) Delete(b backend.Bucket, key []byte)     { check(f.t, f.bucket(b).Delete(key)) }
func (f file) Get(b backend.Bucket, key []byte) []byte { return f.bucket(b).Get(key) }

func (f file) Scan(b backend.Bucket, from, to []byte, fn func(key, value []byte) bool) {
	cursor := f.bucket(b).Cursor()
	key, value := cursor.Seek(from)
	for key != nil && (to == nil || bytes.Compare(key, to) < 0) && fn(key, value) {
		key, value = cursor.Next()
	}
}

func (s *store) view() *mvcc.View { return s.Publish(file{s}) }

func (s *store) put(key string, size int) {
	_, err := s.Put(&wire.PutRequest{Key: []byte(key), Value: make([]byte, size)})
	check(s.t, err)
}

// commit returns the size of the file, as the backend does.
func (s *store) commit() (total, inUse int64) {
	s.TakeEvents()
	if s.dirty {
		check(s.t, s.tx.Commit())
		s.begin()
	}
	stats := s.db.Stats()
	return s.tx.Size(), s.tx.Size() - int64((stats.FreePageN+stats.PendingPageN)*s.db.Info().PageSize)
}

// finishCompactions returns the number of records that they delete.
func (s *store) finishCompactions() (deleted int) {
	s.view()
	for c := s.NextCompaction(); c != nil; c = s.NextCompaction() {
		for done, committed := false, int64(0); !done; {
			if c.Disturbed()-committed > quota/100 { // like apply, which commits in portions that are small beside the quota
				s.commit()
				committed = c.Disturbed()
			}
			var keys []mvcc.Deletion
			keys, done = c.Next(s.view(), 50)
			s.CompactionDeletes(keys)
			deleted += len(keys)
		}
		s.FinishCompaction(c)
		for !s.SweepIndex(1000) {
		}
		s.view()
	}
	return deleted
}
