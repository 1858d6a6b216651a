package backend

import (
	"bytes"
	"cmp"
	"fmt"

	bolt "go.etcd.io/bbolt"

	"sluice/internal/pacer"
	"sluice/internal/progress"
	"sluice/stages/apply/backend/internal/boltfile"
	"sluice/stages/courtesy"
)

// A copier rebuilds the database in a new file while the old one goes on changing. It never needs one long
// read transaction: that would keep every page alive that is freed meanwhile, and for a big database hold up
// a remap for minutes. Instead it goes in rounds. Each round begins with the state of the last commit, S,
// and with the buffers that were committed since the round before. First it repeats, in the new file, those
// of their changes that lie in the part that is copied already; the part is then exactly as in S. Then it
// copies the next part from S.
//
// What must hold after each round: up to and including the position (bucket, key), the new file equals the
// round's state; behind it, the new file has only placeholders. So when the position has reached the end, repeating
// what was committed since the last round, every change of it, makes the new file equal to the old one.
//
// It ends, because the writer holds apply back while the journal is full, and a round copies twice as much
// as the journal before it held.
type copier struct {
	dst    *file
	pace   courtesy.Pace
	job    *pacer.Job      // nil for full speed
	stop   <-chan struct{} // ends a wait for a permit
	bucket []byte          // being copied; nil before the first
	key    []byte          // the last one copied in bucket; nil before the first
	done   bool            // everything is copied

	progress *progress.Step // counts the bytes of copied keys and values

	placeholders placeholders // after key, until the next portion
}

const (
	copyKeysMax  = 10000    // in one transaction
	copyBytesMax = 4 << 20  // in one transaction at full speed
	copyYield    = 64 << 10 // between two times that others are let in
	copyFill     = 0.9
)

// covers reports whether the change lies in the part that is copied already.
func (c *copier) covers(ch change) bool {
	if c.done {
		return true
	}
	if c.bucket == nil {
		return false
	}
	if order := bytes.Compare([]byte(ch.bucket.String()), c.bucket); order != 0 {
		return order < 0
	}
	return c.key != nil && bytes.Compare(ch.key, c.key) <= 0
}

// replay repeats what was committed since the last round.
func (c *copier) replay(j journal) error {
	if len(j.set) == 0 || c.bucket == nil {
		return nil
	}
	return c.job.Write(j.bytes, func() error {
		_, err := c.dst.commit(j.set, c.covers, c.pace.GiveWay)
		return err
	})
}

// copy copies from src until it has copied keys keys or size bytes, or all.
func (c *copier) copy(src *txn, keys int, size int64) error {
	// The copy gets a checksum of its own, which must not vouch for damaged values.
	err := src.file.monitor.check(func() error { return cmp.Or(checkBuckets(src.tree), verifyChecksum(src.tree)) })
	if err != nil {
		return err
	}
	for keys > 0 && size > 0 && !c.done {
		var p portion
		permitted, _ := c.job.Permit(c.stop, copyBytesMax)
		c.job.Start()
		_, err := c.dst.update(func(tx *bolt.Tx) (err error) {
			p = portion{keys: min(keys, copyKeysMax), bytes: min(size, permitted, copyBytesMax)}
			if err := src.file.monitor.guard(func() error { return c.step(src.tree, tx, &p) }); err != nil || !c.done {
				return err
			}
			return writeRecordSum(tx, src.recordSum()) // a new sum would vouch for damaged records
		})
		if err != nil {
			return cmp.Or(src.verify(), err) // either file may be the cause
		}
		c.job.Done(p.copiedBytes)
		c.progress.Add(p.copiedBytes)
		keys -= p.copied
		size -= p.copiedBytes
	}
	return nil
}

// portion is how much one transaction may copy, and how much it has copied. It may exceed that to complete a leaf.
type portion struct {
	keys        int
	bytes       int64
	copied      int
	copiedBytes int64
}

func (p *portion) full() bool { return p.copied >= p.keys || p.copiedBytes >= p.bytes }

// step copies one portion from src to dst.
func (c *copier) step(src *boltfile.File, dst *bolt.Tx, p *portion) error {
	names := src.Root().Seek(c.bucket)
	for ; names.Key != nil; names.Next() {
		name := names.Key
		if !bytes.Equal(name, c.bucket) {
			c.bucket, c.key = bytes.Clone(name), nil
		}
		from, err := src.Bucket(name)
		if err != nil {
			return err
		}
		to, err := dst.CreateBucketIfNotExists(name)
		if err != nil {
			return fmt.Errorf("create bucket %q: %w", name, err)
		}
		to.FillPercent = copyFill
		if err := c.stepBucket(from, to, p); err != nil {
			return fmt.Errorf("copy bucket %q: %w", name, err)
		}
		if p.full() {
			return nil
		}
	}
	c.done = names.Err() == nil
	return names.Err()
}

func (c *copier) stepBucket(from boltfile.Bucket, to *bolt.Bucket, p *portion) error {
	if err := c.placeholders.delete(to); err != nil {
		return err
	}
	c.placeholders = nil
	cursor := from.Seek(c.key)
	if c.key != nil && bytes.Equal(cursor.Key, c.key) {
		cursor.Next()
	}
	var last []byte
	var leaf leafFill
	for ; cursor.Key != nil; cursor.Next() {
		k, v := cursor.Key, cursor.Value
		startsLeaf := leaf.add(k, v)
		if p.full() && string(c.bucket) != Key.String() { // other buckets have small values
			break
		}
		if p.full() && startsLeaf {
			c.placeholders = placeholdersAt(from, k)
			if c.placeholders != nil {
				break
			}
		}
		if err := to.Put(k, v); err != nil {
			return err
		}
		last = k
		p.copied++
		before := p.copiedBytes
		p.copiedBytes += int64(len(k) + len(v))
		if before/copyYield != p.copiedBytes/copyYield {
			c.pace.GiveWay()
		}
	}
	if last != nil {
		c.key = bytes.Clone(last) // src's memory ends with its transaction
	}
	return cmp.Or(cursor.Err(), c.placeholders.put(to))
}

// journal is what the writer has committed since the last round.
type journal struct {
	set   []*buffer
	ops   int
	bytes int64
}

// journalBytesMax returns the size of a journal from which apply is held back. It follows the buffers, which a memory
// limit sizes. One journal fills while the one before is replayed.
func (cfg *Config) journalBytesMax() int64 { return 2 * min(cfg.BufferBytesMax, bufferBytesMax/2) }

func (j *journal) add(set []*buffer) {
	j.set = append(j.set, set...)
	for _, b := range set {
		j.ops += b.ops
		j.bytes += b.bytes
	}
}

func (j *journal) take() journal {
	taken := *j
	*j = journal{}
	return taken
}
