package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	bolt "go.etcd.io/bbolt"

	"sluice/stages/wire"
)

const (
	commitBytes = 32 << 20
	recordFill  = 0.9 // as both servers fill the pages of bucket key
)

// writeRecords adds the records that the transactions would create to the database of a stopped member without
// keys. It returns the size of the database.
func (s store) writeRecords(ctx context.Context, path string) (size int64, err error) {
	options := &bolt.Options{NoFreelistSync: true, InitialMmapSize: int(s.databaseBytes())}
	db, err := bolt.Open(path, 0o600, options)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	puts := s.puts()
	buffer := make([]byte, 0, 2*commitBytes) // bbolt refers to the values until their commit
	for written := 0; written < s.keys && err == nil; {
		err = db.Update(func(tx *bolt.Tx) error {
			records := tx.Bucket([]byte("key"))
			if records == nil {
				return fmt.Errorf("%s has no bucket key", db.Path())
			}
			records.FillPercent = recordFill
			for buffer = buffer[:0]; written < s.keys && len(buffer) < commitBytes; written++ {
				main, sub := int64(2+written/s.putsPerTxn()), written%s.putsPerTxn()
				revision := append(binary.BigEndian.AppendUint64(make([]byte, 0, 17), uint64(main)), '_')
				start := len(buffer)
				buffer = puts.at(written).appendRecord(buffer, main)
				if err := records.Put(binary.BigEndian.AppendUint64(revision, uint64(sub)), buffer[start:]); err != nil {
					return err
				}
			}
			return ctx.Err()
		})
	}
	if err != nil {
		return 0, err
	}
	err = db.View(func(tx *bolt.Tx) error { size = tx.Size(); return nil })
	return size, err
}

// appendRecord appends the KeyValue that p creates at revision.
func (p put) appendRecord(dst []byte, revision int64) []byte {
	dst = wire.AppendBytesField(dst, 1, p.key)
	dst = wire.AppendIntField(wire.AppendIntField(wire.AppendIntField(dst, 2, revision), 3, revision), 4, 1)
	if len(p.value) > 0 {
		dst = wire.AppendBytesField(dst, 5, p.value)
	}
	return wire.AppendIntField(dst, 6, p.lease)
}
