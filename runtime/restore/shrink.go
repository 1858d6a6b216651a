package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"

	bolt "go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"sluice/internal/progress"
	"sluice/runtime/dbcheck"
	"sluice/stages/apply/alarms"
	"sluice/stages/apply/backend"
)

const (
	defaultQuotaBytes = 2 << 30
	// revisionBytes is the length of a record's key. That of a tombstone has one more byte.
	revisionBytes = 17
)

// shrink defragments the staged database at path if it would otherwise raise NOSPACE. The copy leaves out the history
// that a bump compacts, so the caller must then apply the bump. Without room for a copy, the file stays as it is.
func (c *Config) shrink(ctx context.Context, path string, facts dbcheck.Facts) error {
	quota := cmp.Or(c.QuotaBytes, defaultQuotaBytes)
	wasFull := slices.ContainsFunc(facts.Alarms, func(a alarms.Alarm) bool { return a.Type == pb.AlarmType_NOSPACE })
	if quota < 0 || facts.Bytes < quota/10*9 && !wasFull {
		return nil
	}
	c.Progress("Defragmenting", 0, 0)
	db, err := backend.OpenBolt(path, bolt.Options{ReadOnly: true}, progress.Forward(c.Progress))
	if err != nil {
		return err
	}
	smaller := path + ".defragmented"
	err = db.View(func(tx *bolt.Tx) error {
		kept, size, err := c.keptRecords(ctx, tx)
		if err != nil || size > quota && !wasFull { // a copy cannot help, or the member has a larger quota
			return err
		}
		err = copyDatabase(ctx, tx, smaller, kept)
		if err != nil {
			return err
		}
		return os.Rename(smaller, path)
	})
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		c.Progress("Not defragmenting, because the volume has no room for a copy", 0, 0)
		err = nil
	}
	err = errors.Join(err, db.Close(), os.RemoveAll(smaller))
	if err != nil {
		return fmt.Errorf("defragment %s: %w", path, err)
	}
	return nil
}

// recordFilter selects records of bucket key by their revisions.
type recordFilter func(revision []byte) bool

// keptRecords returns the records that the restored cluster needs, and their size in bytes.
func (c *Config) keptRecords(ctx context.Context, tx *bolt.Tx) (kept recordFilter, size int64, err error) {
	records := tx.Bucket([]byte(backend.Key.String()))
	seen, newest := map[string]bool{}, map[[revisionBytes]byte]bool{}
	kept = func(revision []byte) bool { return !c.bumps() || newest[[revisionBytes]byte(revision)] }
	if records == nil {
		return kept, 0, nil
	}
	var kv mvccpb.KeyValue
	cursor := records.Cursor()
	for revision, value := cursor.Last(); revision != nil && ctx.Err() == nil; revision, value = cursor.Prev() {
		if c.bumps() {
			err := proto.Unmarshal(value, &kv)
			if err != nil {
				return nil, 0, err
			}
			// A record without a key marks an earlier bump.
			if len(kv.Key) > 0 && !seen[string(kv.Key)] && len(revision) == revisionBytes {
				newest[[revisionBytes]byte(revision)] = true
			}
			seen[string(kv.Key)] = true
		}
		if kept(revision) {
			size += int64(len(revision) + len(value))
		}
	}
	return kept, size, ctx.Err()
}

// copyDatabase writes the buckets of source to a new, synced file.
func copyDatabase(ctx context.Context, source *bolt.Tx, path string, kept recordFilter) error {
	// With NoGrowSync, a full volume gives an error that still wraps ENOSPC.
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: true, NoGrowSync: true, NoFreelistSync: true})
	if err != nil {
		return err
	}
	err = source.ForEach(func(name []byte, from *bolt.Bucket) (err error) {
		cursor, all := from.Cursor(), string(name) != backend.Key.String()
		key, value := cursor.First()
		for first := true; err == nil && (first || key != nil); first = false {
			err = db.Update(func(tx *bolt.Tx) error {
				to, err := tx.CreateBucketIfNotExists(name)
				for size := 0; err == nil && key != nil && size < stepBytes; key, value = cursor.Next() {
					if all || kept(key) {
						to.FillPercent, size = 1, size+len(key)+len(value)
						err = to.Put(key, value)
					}
				}
				return cmp.Or(err, ctx.Err())
			})
		}
		return err
	})
	if err == nil {
		err = db.Sync()
	}
	return errors.Join(err, db.Close())
}
