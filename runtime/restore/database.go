package restore

import (
	"bytes"
	"encoding/binary"
	"errors"

	bolt "go.etcd.io/bbolt"

	"sluice/internal/progress"
	"sluice/runtime/start/bootstrap"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
)

// rewrite makes the verified database at path that of a new cluster, and returns its membership.
func (c *Config) rewrite(path string, cluster bootstrap.Founding, revision int64) (table *members.Table, err error) {
	db, err := backend.OpenBolt(path, bolt.Options{
		NoFreelistSync: true, FreelistType: bolt.FreelistMapType, InitialMmapSize: c.MappingBytes,
	}, progress.Forward(c.Progress))
	if err != nil {
		return nil, err
	}
	err = db.Update(func(tx *bolt.Tx) (err error) {
		b := &buckets{tx: tx}
		if err := b.reset(backend.Members, backend.MembersRemoved, backend.Alarm); err != nil {
			return err
		}
		if table, err = b.addMembers(cluster); err != nil {
			return err
		}
		b.Put(backend.Meta, []byte("confState"), table.ConfStateJSON())
		b.Put(backend.Meta, []byte("consistent_index"), bigEndian(uint64(len(cluster.Members))))
		b.Put(backend.Meta, []byte("term"), bigEndian(foundingTerm))
		if c.bumps() {
			// The empty record shows the new revision to tools that read only this bucket, such as etcdutl.
			key := binary.BigEndian.AppendUint64(append(bigEndian(uint64(revision)), '_'), 0)
			b.Put(backend.Key, key, []byte{})
			b.Put(backend.Meta, []byte("scheduledCompactRev"), key)
		}
		if c.root != nil {
			err = c.root.enableAuth(b)
		}
		return errors.Join(err, b.err)
	})
	return table, errors.Join(err, db.Close())
}

func bigEndian(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// buckets is a write transaction as a backend.Reader and backend.Writer.
type buckets struct {
	tx  *bolt.Tx
	err error // of all writes
}

// reset empties the given buckets, and creates any bucket that is missing.
func (b *buckets) reset(names ...backend.Bucket) error {
	for _, name := range names {
		if b.bucket(name) != nil {
			if err := b.tx.DeleteBucket([]byte(name.String())); err != nil {
				return err
			}
		}
	}
	for name := backend.Alarm; name <= backend.Meta; name++ {
		if _, err := b.tx.CreateBucketIfNotExists([]byte(name.String())); err != nil {
			return err
		}
	}
	return nil
}

func (b *buckets) addMembers(cluster bootstrap.Founding) (*members.Table, error) {
	set, err := members.Load(b, b, cluster.MemberID, len(cluster.Members))
	if err != nil {
		return nil, err
	}
	for _, m := range cluster.Members {
		if err := set.Apply(members.Add(m)); err != nil {
			return nil, err
		}
	}
	return set.Table(), nil
}

func (b *buckets) bucket(name backend.Bucket) *bolt.Bucket { return b.tx.Bucket([]byte(name.String())) }

func (b *buckets) Get(name backend.Bucket, key []byte) []byte { return b.bucket(name).Get(key) }

func (b *buckets) Scan(name backend.Bucket, from, to []byte, fn func(key, value []byte) bool) {
	cursor := b.bucket(name).Cursor()
	key, value := cursor.Seek(from)
	for key != nil && (to == nil || bytes.Compare(key, to) < 0) && fn(key, value) {
		key, value = cursor.Next()
	}
}

func (b *buckets) Put(name backend.Bucket, key, value []byte) {
	b.err = errors.Join(b.err, b.bucket(name).Put(key, value))
}

func (b *buckets) Delete(name backend.Bucket, key []byte) {
	b.err = errors.Join(b.err, b.bucket(name).Delete(key))
}
