package backend

import (
	"errors"
	"hash/crc32"

	bolt "go.etcd.io/bbolt"

	"sluice/stages/apply/backend/internal/boltfile"
)

// checksummed lists the buckets that every commit protects with a CRC-32, together with the key of the last record.
// They are small, and a changed bit in them can look valid: a wrong consistent index makes a member skip or repeat
// entries, and one bit turns authentication off.
//
// The checksum is the low half of the sequence number of bucket meta, which etcd neither reads nor hashes. The high
// half is the ID of the transaction that wrote it. A commit by any other program changes the file's transaction ID and
// so voids the checksum.
var checksummed = [...]Bucket{Alarm, Auth, Cluster, Members, MembersRemoved, Meta}

var errChecksum = errors.New(
	"checksum mismatch in the consistent index, revisions, membership, alarms or authentication settings")

type checksum uint32

func (c *checksum) add(key, value []byte) {
	*c = checksum(crc32.Update(crc32.Update(uint32(*c), crc32.IEEETable, key), crc32.IEEETable, value))
}

// writeChecksum is the last change of a write transaction. An unfinished copy gets none: bucket meta is copied last.
func writeChecksum(tx *bolt.Tx) error {
	meta, records := tx.Bucket([]byte(Meta.String())), tx.Bucket([]byte(Key.String()))
	if meta == nil || records == nil {
		return nil
	}
	var sum checksum
	for _, name := range checksummed {
		if b := tx.Bucket([]byte(name.String())); b != nil {
			c := b.Cursor()
			for k, v := c.First(); k != nil; k, v = c.Next() {
				sum.add(k, v)
			}
		}
	}
	// Last does not return if the transaction has emptied every leaf of the bucket.
	if first, _ := records.Cursor().First(); first != nil {
		last, _ := records.Cursor().Last()
		sum.add(last, nil)
	}
	return meta.SetSequence(uint64(tx.ID())<<32 | uint64(sum))
}

// verifyChecksum checks the checksum, if the last commit wrote one, and the pages that writeChecksum reads.
func verifyChecksum(tree *boltfile.File) error {
	var sum checksum
	var stored uint64
	for _, name := range checksummed {
		b, err := tree.Bucket([]byte(name.String()))
		if err == nil {
			err = b.Each(sum.add)
		}
		if err != nil {
			return err
		}
		if name == Meta {
			stored = b.Sequence()
		}
	}
	records, err := tree.Bucket([]byte(Key.String()))
	if err != nil {
		return err
	}
	last, err := records.LastKey()
	if err != nil {
		return err
	}
	sum.add(last, nil)
	if stored != 0 && uint32(stored>>32) == uint32(tree.TxID()) && checksum(stored) != sum {
		return errChecksum
	}
	return records.Seek(nil).Err()
}
