package life

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"

	"sluice/bench/load/loop"
	"sluice/stages/wire"
)

const (
	// fileBytesPerKey is the measured mean, with history, partly filled pages and free pages.
	fileBytesPerKey = 6600
	keysPerUpdate   = 20 // one key in 20 has an old revision for the compaction to remove
	revisionStride  = 3  // earlier compactions have removed two revisions in three
)

// kind is a Kubernetes resource. Its values are evenly spread between two sizes.
type kind struct {
	name               string
	perTenThousand     int
	bytesMin, bytesMax int
}

var kinds = []kind{
	{"leases", 2500, 300, 600},
	{"events", 2850, 500, 1000},
	{"pods", 4000, 3000, 9000},
	{"secrets", 648, 10_000, 40_000},
	{"configmaps", 2, 700_000, 1_000_000},
}

// dataset is the content of the store. A record depends only on its position in the order of revisions. The first
// records hold each key once, at or below the compaction revision. The others are updates.
type dataset struct {
	keys  int
	noise cipher.Block
}

func newDataset(keys int) (dataset, error) {
	noise, err := aes.NewCipher(make([]byte, aes.BlockSize))
	return dataset{keys: keys, noise: noise}, err
}

func (d dataset) fileBytes() int64 { return int64(d.keys) * fileBytesPerKey }

func (d dataset) records() int { return d.keys + (d.keys+keysPerUpdate-1)/keysPerUpdate }

func (d dataset) revision(position int) int64 {
	if position < d.keys {
		return 2 + revisionStride*int64(position)
	}
	return d.compacted() + 1 + int64(position-d.keys)
}

// compacted is the compaction revision of the new store.
func (d dataset) compacted() int64 { return d.revision(d.keys - 1) }

// last is the revision of the new store, and that of every hash.
func (d dataset) last() int64 { return d.revision(d.records() - 1) }

// compactionTarget is below last, because etcd would respond to HashKV there with the compaction's stored hash.
func (d dataset) compactionTarget() int64 { return d.last() - 1 }

// object returns the nth key and the size of its value.
func object(n int) (key []byte, valueBytes int) {
	random := rand.New(rand.NewPCG(uint64(n), 0))
	i := 0
	for draw := loop.Scatter(n, 10_000); draw >= kinds[i].perTenThousand; i++ {
		draw -= kinds[i].perTenThousand
	}
	k := kinds[i]
	key = fmt.Appendf(nil, "/registry/%s/namespace-%06d/object-%09d", k.name, n/100, n)
	return key, k.bytesMin + random.IntN(k.bytesMax-k.bytesMin)
}

// value returns incompressible bytes that depend on seed. It reuses buffer.
func (d dataset) value(buffer []byte, seed uint64, size int) []byte {
	buffer = slices.Grow(buffer[:0], size)[:size]
	clear(buffer)
	var iv [aes.BlockSize]byte
	binary.BigEndian.PutUint64(iv[:], seed)
	cipher.NewCTR(d.noise, iv[:]).XORKeyStream(buffer, buffer)
	return buffer
}

// encoder encodes the records of a dataset.
type encoder struct {
	dataset
	scratch []byte
}

// appendRecord appends the KeyValue at a position.
func (e *encoder) appendRecord(dst []byte, position int) []byte {
	created, version := position, int64(1)
	if position >= e.keys {
		created, version = (position-e.keys)*keysPerUpdate, 2
	}
	key, size := object(shuffle(created, e.keys))
	e.scratch = e.value(e.scratch, uint64(position), size)
	dst = wire.AppendIntField(wire.AppendBytesField(dst, 1, key), 2, e.revision(created))
	dst = wire.AppendIntField(wire.AppendIntField(dst, 3, e.revision(position)), 4, version)
	return wire.AppendBytesField(dst, 5, e.scratch)
}

// shuffle is a permutation of 0 to n-1. Unlike with loop.Scatter alone, every 20th result has the usual mix of kinds.
func shuffle(i, n int) int {
	const block = 1009
	if whole := n / block * block; i < whole {
		i = i%block*(n/block) + i/block
	}
	return loop.Scatter(i, n)
}

// revisionKey encodes a revision as in the database.
func revisionKey(revision int64) []byte {
	key := make([]byte, 17)
	binary.BigEndian.PutUint64(key, uint64(revision))
	key[8] = '_'
	return key
}

// hash returns the result of HashKV at the last revision. It is the same before and after the compaction, because
// HashKV leaves out the overwritten records at or below the compaction revision.
func (d dataset) hash() uint32 {
	sum, e := crc32.New(crc32.MakeTable(crc32.Castagnoli)), encoder{dataset: d}
	buffer := []byte("key")
	_, _ = sum.Write(buffer) // never fails
	for position := range d.records() {
		if position >= d.keys || position%keysPerUpdate != 0 {
			buffer = e.appendRecord(append(buffer[:0], revisionKey(d.revision(position))...), position)
			_, _ = sum.Write(buffer)
		}
	}
	return sum.Sum32()
}
