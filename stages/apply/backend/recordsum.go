package backend

import (
	"errors"

	bolt "go.etcd.io/bbolt"
)

// RecordSum is the sum of the checksums of all records in bucket Key. Package mvcc computes it, and the backend stores
// it with each commit. The zero value means that there is none.
//
// It is the low half of the sequence number of bucket cluster, which etcd neither reads nor hashes. That bucket is
// small, so a commit without records does not have to rewrite a page of them. As with the checksum of the metadata, the
// high half is the ID of the transaction, and a commit by any other program voids the sum.
type RecordSum struct {
	Value uint32
	Valid bool

	tables tableSum // which the commit adds
}

// Totals returns the stored sum, and that of the data in r, whose records add up to records. Both include the users,
// roles and leases if their sum is stored too. It panics on a damaged file, as r does.
func (s RecordSum) Totals(r Reader, records uint32) (stored, found uint32) {
	if !s.tables.valid {
		return s.Value, records
	}
	return s.Value + s.tables.value, records + sumTables(r)
}

// sumAt decodes a sequence number as of the transaction txID.
func sumAt(sequence, txID uint64) (value uint32, valid bool) {
	if sequence == 0 || uint32(sequence>>32) != uint32(txID) {
		return 0, false
	}
	return uint32(sequence), true
}

// recordSumAt decodes the sequence numbers of buckets cluster and auth as of the transaction txID.
func recordSumAt(cluster, auth, txID uint64) (s RecordSum) {
	s.Value, s.Valid = sumAt(cluster, txID)
	s.tables.value, s.tables.valid = sumAt(auth, txID)
	return s
}

// writeRecordSum sets the sums of a write transaction.
func writeRecordSum(tx *bolt.Tx, sum RecordSum) error {
	return errors.Join(writeSum(tx, Cluster, sum.Value, sum.Valid), writeSum(tx, Auth, sum.tables.value, sum.tables.valid))
}

// writeSum sets the sequence number of a bucket. An unfinished copy may lack that.
func writeSum(tx *bolt.Tx, bucket Bucket, value uint32, valid bool) error {
	b := tx.Bucket([]byte(bucket.String()))
	var sequence uint64
	if valid {
		sequence = uint64(tx.ID())<<32 | uint64(value)
	}
	if b == nil || b.Sequence() == sequence {
		return nil
	}
	return b.SetSequence(sequence)
}

// keepRecordSum carries the previous transaction's sums over to tx, which must not change any data.
func keepRecordSum(tx *bolt.Tx) error {
	cluster, auth := tx.Bucket([]byte(Cluster.String())), tx.Bucket([]byte(Auth.String()))
	if cluster == nil || auth == nil {
		return nil
	}
	return writeRecordSum(tx, recordSumAt(cluster.Sequence(), auth.Sequence(), uint64(tx.ID()-1)))
}

// StoredRecordSum returns the sum that was committed with the records of r. There is none if r shows uncommitted
// changes, or is not a database file.
func StoredRecordSum(r Reader) RecordSum {
	switch r := r.(type) {
	case *Snapshot:
		if len(r.layers) == 0 {
			return r.base.wait().recordSum()
		}
	case *treeReader:
		return recordSumAt(r.bucket(Cluster).Sequence(), r.bucket(Auth).Sequence(), r.tree.TxID())
	}
	return RecordSum{}
}

func (t *txn) recordSum() RecordSum {
	return recordSumAt(t.buckets[Cluster].pages.Sequence(), t.buckets[Auth].pages.Sequence(), t.tree.TxID())
}
