package life

import (
	"context"
	"errors"
	"fmt"

	bolt "go.etcd.io/bbolt"

	"sluice/bench/load/loop"
)

const (
	runRecords = 16 // consecutive revisions that are written together
	commitRuns = 4
	recordFill = 0.9 // as both servers fill the pages of bucket key
	// fillerBytes is added to a temporary bucket by each commit. Those pages are free in the end.
	fillerBytes = 32 << 10
)

var fillerBucket = []byte("filler")

// write adds the records to the database of a stopped member without keys. It writes short runs of revisions in a
// scattered order, so that the order of the pages in the file is not that of the tree.
func (d dataset) write(ctx context.Context, path string) (err error) {
	db, err := bolt.Open(path, 0o600, &bolt.Options{
		NoFreelistSync: true, NoSync: true, NoGrowSync: true, InitialMmapSize: int(2 * d.fileBytes()),
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	e, runs := encoder{dataset: d}, (d.records()+runRecords-1)/runRecords
	var buffer []byte // bbolt refers to the values until their commit
	for first := 0; first < runs; first += commitRuns {
		err := db.Update(func(tx *bolt.Tx) (err error) {
			buffer = buffer[:0]
			for run := first; run < min(first+commitRuns, runs) && err == nil; run++ {
				buffer, err = e.putRun(tx, buffer, shuffle(run, runs)*runRecords)
			}
			return errors.Join(err, putFiller(tx, first), ctx.Err())
		})
		if err != nil {
			return err
		}
	}
	err = db.Update(func(tx *bolt.Tx) error {
		meta, compacted := tx.Bucket([]byte("meta")), revisionKey(d.compacted())
		return errors.Join(tx.DeleteBucket(fillerBucket),
			meta.Put([]byte("scheduledCompactRev"), compacted), meta.Put([]byte("finishedCompactRev"), compacted))
	})
	return errors.Join(err, db.Sync())
}

func (e *encoder) putRun(tx *bolt.Tx, buffer []byte, first int) ([]byte, error) {
	records := tx.Bucket([]byte("key"))
	if records == nil {
		return nil, fmt.Errorf("%s has no bucket key", tx.DB().Path())
	}
	records.FillPercent = recordFill
	for position := first; position < min(first+runRecords, e.records()); position++ {
		start := len(buffer)
		buffer = e.appendRecord(buffer, position)
		if err := records.Put(revisionKey(e.revision(position)), buffer[start:]); err != nil {
			return nil, err
		}
	}
	return buffer, nil
}

// putFiller uses a nested bucket, so that no later commit moves the pages.
func putFiller(tx *bolt.Tx, id int) error {
	filler, err := tx.CreateBucketIfNotExists(fillerBucket)
	if err != nil {
		return err
	}
	nested, err := filler.CreateBucket(revisionKey(int64(id)))
	if err != nil {
		return err
	}
	return nested.Put(fillerBucket, make([]byte, 1+loop.Scatter(id, 2*fillerBytes)))
}
