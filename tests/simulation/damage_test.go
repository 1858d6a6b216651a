package simulation

import (
	"bytes"
	"path/filepath"

	bolt "go.etcd.io/bbolt"

	"sluice/stages/wire"
)

// changeValue changes one of the newest values in the database of a stopped member. The record stays well-formed, as
// after a flipped bit in the value.
func (s *sim) changeValue(d dice, n *node) {
	db, err := bolt.Open(filepath.Join(n.Dir, "member", "snap", "db"), 0o600, nil)
	if err != nil {
		s.fail(troubleEnds, "open the database of %s: %v", n, err)
	}
	defer func() { _ = db.Close() }()
	err = db.Update(func(tx *bolt.Tx) error {
		cursor, skip := tx.Bucket([]byte("key")).Cursor(), d.IntN(10)
		for key, record := cursor.Last(); key != nil; key, record = cursor.Prev() {
			var kv wire.KeyValue
			if kv.Decode(record) != nil || len(kv.Value) == 0 {
				continue
			}
			if skip == 0 {
				kv.Value = bytes.Clone(kv.Value)
				kv.Value[0] ^= 1
				return cursor.Bucket().Put(bytes.Clone(key), kv.Append(nil))
			}
			skip--
		}
		return nil
	})
	if err != nil {
		s.fail(troubleEnds, "change the database of %s: %v", n, err)
	}
}
