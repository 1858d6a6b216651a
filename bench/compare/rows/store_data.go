package rows

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"

	bolt "go.etcd.io/bbolt"

	"sluice/bench/compare"
	"sluice/bench/load/builtin"
	"sluice/bench/load/loop"
	"sluice/stages/wire"
)

const (
	// txnBytesMax keeps a transaction within HTTP/2's initial stream window, as the lean client requires.
	txnBytesMax = 60_000
	txnPutsMax  = 128 // etcd's default --max-txn-ops
	// putOverhead is an upper bound on the key and the framing of a put.
	putOverhead  = 100
	keysPerLease = 50
	commitBytes  = 32 << 20
	recordFill   = 0.9 // as both servers fill the pages of bucket key
)

// store describes the data that a large member is filled with.
type store struct{ keys, valueBytes int }

func (s store) leases() int { return s.keys / keysPerLease }

// databaseBytes estimates the size of the database, whose pages are about three quarters full.
func (s store) databaseBytes() int64 {
	return int64(s.keys*(s.valueBytes+putOverhead)+s.leases()*putOverhead) * 7 / 5
}

func (s store) valueBytesMax() int { return s.valueBytes*3/2 + 1 }

func (s store) putsPerTxn() int { return min(txnPutsMax, txnBytesMax/(s.valueBytesMax()+putOverhead)) }

// puts returns a function that gives the put at a position in the order of filling, which is valid until the next call.
// The keys are in a scattered order. The sizes of the values are the same in every run.
func (s store) puts() (at func(position int) *wire.PutRequest) {
	random, noise := rand.New(rand.NewChaCha8([32]byte{})), builtin.Noise(s.valueBytesMax())
	var put wire.PutRequest
	return func(position int) *wire.PutRequest {
		n := loop.Scatter(position, s.keys)
		put = wire.PutRequest{
			Key:   fmt.Appendf(put.Key[:0], prefix+"namespace-%06d/thing-%09d", n/100, n),
			Value: noise[:s.valueBytes/2+random.IntN(s.valueBytes+1)],
		}
		if position < s.leases() {
			put.Lease = leaseID(position)
		}
		return &put
	}
}

// writeRecords adds the records that transactions would create to the database of a stopped member without keys. It
// returns the size of the database.
func (s store) writeRecords(t *compare.Trial, path string) (size int64) {
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoFreelistSync: true, InitialMmapSize: int(s.databaseBytes())})
	t.Check(err)
	defer func() { t.Check(db.Close()) }()
	at, buffer := s.puts(), make([]byte, 0, 2*commitBytes) // bbolt refers to the values until their commit
	for written := 0; written < s.keys; {
		t.Check(db.Update(func(tx *bolt.Tx) error {
			records := tx.Bucket([]byte("key"))
			t.Require(records != nil, "%s has no bucket key", path)
			records.FillPercent = recordFill
			for buffer = buffer[:0]; written < s.keys && len(buffer) < commitBytes; written++ {
				put, main, sub, start := at(written), int64(2+written/s.putsPerTxn()), written%s.putsPerTxn(), len(buffer)
				kv := wire.KeyValue{
					Key: put.Key, Value: put.Value, Lease: put.Lease, CreateRevision: main, ModRevision: main, Version: 1,
				}
				buffer = kv.Append(buffer)
				revision := append(binary.BigEndian.AppendUint64(make([]byte, 0, 17), uint64(main)), '_')
				t.Check(records.Put(binary.BigEndian.AppendUint64(revision, uint64(sub)), buffer[start:]))
			}
			return t.Err()
		}))
	}
	t.Check(db.View(func(tx *bolt.Tx) error { size = tx.Size(); return nil }))
	return size
}
