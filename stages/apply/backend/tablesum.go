package backend

import (
	"hash/crc32"
	"slices"

	bolt "go.etcd.io/bbolt"

	"sluice/stages/apply/backend/internal/boltfile"
)

// summedTables lists the buckets that have a tableSum. They can be too large to read at each commit.
var summedTables = [...]Bucket{AuthRoles, AuthUsers, Lease}

// tableSum is the sum of the checksums of all users, roles and leases. It is stored like a RecordSum and only together
// with one, but in the sequence number of bucket auth. Each commit updates the previous sum with its own changes, so
// that it never vouches for damage.
type tableSum struct {
	value uint32
	valid bool
}

func rowSum(key, value []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(key), crc32.IEEETable, value)
}

func sumTables(r Reader) (sum uint32) {
	for _, bucket := range summedTables {
		r.Scan(bucket, nil, nil, func(key, value []byte) bool {
			sum += rowSum(key, value)
			return true
		})
	}
	return sum
}

// TablesDiffer reports whether r has a stored sum of its users, roles and leases, and they do not add up to it. It
// panics on a damaged file, as r does.
func TablesDiffer(r Reader) bool {
	stored := StoredRecordSum(r).tables
	return stored.valid && stored.value != sumTables(r)
}

// committedTableSum returns the sum of the last commit. If that has stored none, it reads the tables.
func committedTableSum(tree *boltfile.File) (tableSum, error) {
	auth, err := tree.Bucket([]byte(Auth.String()))
	if err != nil {
		return tableSum{}, err
	}
	sum, stored := sumAt(auth.Sequence(), tree.TxID())
	if stored {
		return tableSum{sum, true}, nil
	}
	for _, bucket := range summedTables {
		b, err := tree.Bucket([]byte(bucket.String()))
		if err == nil {
			err = b.Each(func(key, value []byte) { sum += rowSum(key, value) })
		}
		if err != nil {
			return tableSum{}, err
		}
	}
	return tableSum{sum, true}, nil
}

// update accounts for a change that is about to be written to b.
func (s *tableSum) update(b *bolt.Bucket, c change) {
	if c.bucket == Key || !s.valid || !slices.Contains(summedTables[:], c.bucket) {
		return
	}
	if old := b.Get(c.key); old != nil {
		s.value -= rowSum(c.key, old)
	}
	if c.value != nil {
		s.value += rowSum(c.key, c.value)
	}
}
