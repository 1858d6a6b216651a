package backend

import bolt "go.etcd.io/bbolt"

// RecordSum is the sum of the checksums of all records in bucket Key. Package mvcc computes it, and the backend stores
// it with each commit. The zero value means that there is none.
//
// It is the low half of the sequence number of bucket cluster, which etcd neither reads nor hashes. That bucket is
// small, so a commit without records does not have to rewrite a page of them. As with the checksum of the metadata, the
// high half is the ID of the transaction, and a commit by any other program voids the sum.
type RecordSum struct {
	Value uint32
	Valid bool
}

// recordSumAt decodes a sequence number as of the transaction txID.
func recordSumAt(sequence, txID uint64) RecordSum {
	if sequence == 0 || uint32(sequence>>32) != uint32(txID) {
		return RecordSum{}
	}
	return RecordSum{Value: uint32(sequence), Valid: true}
}

// writeRecordSum sets the sum of a write transaction. An unfinished copy may lack the bucket.
func writeRecordSum(tx *bolt.Tx, sum RecordSum) error {
	b := tx.Bucket([]byte(Cluster.String()))
	var sequence uint64
	if sum.Valid {
		sequence = uint64(tx.ID())<<32 | uint64(sum.Value)
	}
	if b == nil || b.Sequence() == sequence {
		return nil
	}
	return b.SetSequence(sequence)
}

// keepRecordSum carries the previous transaction's sum over to tx, which must not change any record.
func keepRecordSum(tx *bolt.Tx) error {
	b := tx.Bucket([]byte(Cluster.String()))
	if b == nil {
		return nil
	}
	return writeRecordSum(tx, recordSumAt(b.Sequence(), uint64(tx.ID()-1)))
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
		return recordSumAt(r.bucket(Cluster).Sequence(), r.tree.TxID())
	}
	return RecordSum{}
}

func (t *txn) recordSum() RecordSum {
	return recordSumAt(t.buckets[Cluster].pages.Sequence(), t.tree.TxID())
}
