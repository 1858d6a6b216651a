//go:build integration || long

package backend

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	bolt "go.etcd.io/bbolt"
)

// The checks rely on how bbolt lays out pages. Long keys make deep trees, and deleted ranges make them collapse.
func TestHealthyFilesAlwaysVerify(t *testing.T) {
	for seed, pageSize := range []int{1024, 4096, 16384, 65536} {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		path := dbPath(t)
		db, err := bolt.Open(path, 0o600, &bolt.Options{PageSize: pageSize, NoSync: true})
		noError(t, err)
		noError(t, db.Close())
		r := start(t, Config{Path: path, UnsafeNoFsync: true})
		for index := range uint64(100) {
			for range 1 + random.IntN(3) {
				bucket := []Bucket{Key, Key, Lease, Members}[random.IntN(4)]
				from, remove := max(0, random.Int64N(600)-100), random.IntN(2) == 0
				for i := range min(random.Int64N(2<<random.IntN(11)), 500-from) {
					if key := slices.Concat(revKey(from+i, 0), make([]byte, 100)); remove {
						r.Writer().Delete(bucket, key)
					} else {
						r.Writer().Put(bucket, key, bytes.Repeat([]byte{1}, random.IntN(1<<random.IntN(14))))
					}
				}
			}
			r.commit(index + 1)
			_, err := IndexOf(path)
			noError(t, err)
		}
		r.shutInOrder()
	}
}
