package store

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"sluice/bench/load/lean"
	"sluice/bench/load/loop"
	"sluice/stages/wire"
)

const (
	prefix = "/registry/things/"
	// txnBytesMax keeps a transaction within HTTP/2's initial stream window, as the lean client requires.
	txnBytesMax = 60_000
	txnPutsMax  = 128 // etcd's default --max-txn-ops
	// putOverhead is an upper bound on the key and the framing of a put.
	putOverhead = 100
	leaseTTL    = 24 * 60 * 60
)

// store describes the data that a member is filled with.
type store struct{ keys, valueBytes, leases int }

// databaseBytes estimates the size of the database, whose pages are about three quarters full.
func (s store) databaseBytes() int64 {
	return (int64(s.keys)*int64(s.valueBytes+putOverhead) + int64(s.leases)*putOverhead) * 7 / 5
}

// run sends a load to a member.
func run(ctx context.Context, address string, load lean.Load) error {
	if load.Calls == 0 {
		return nil
	}
	return lean.Run(ctx, address, nil, load)
}

func (s store) grants() lean.Load {
	var id int64
	next := func(_ int, _ time.Time, dst []byte) (string, []byte) {
		id++
		return "/etcdserverpb.Lease/LeaseGrant", wire.AppendIntField(wire.AppendIntField(dst, 1, leaseTTL), 2, id)
	}
	return lean.Load{Plan: loop.Plan{InFlight: 256, Calls: s.leases}, Next: next}
}

// put is one key of the store.
type put struct {
	key, value []byte
	lease      int64
}

// puts generates the store's keys in a scattered order. The sizes of the values are the same in every run.
type puts struct {
	store
	random     *rand.ChaCha8
	noise, key []byte
}

func (s store) puts() *puts {
	p := &puts{store: s, random: rand.NewChaCha8([32]byte{}), noise: make([]byte, s.valueBytesMax())}
	_, _ = p.random.Read(p.noise) // never fails
	return p
}

// at returns the put at a position in the order of filling. It is valid until the next call.
func (p *puts) at(position int) put {
	n := loop.Scatter(position, p.keys)
	p.key = fmt.Appendf(p.key[:0], prefix+"namespace-%06d/thing-%09d", n/100, n)
	next := put{key: p.key, value: p.noise[:p.valueBytes/2+int(p.random.Uint64()%uint64(p.valueBytes+1))]}
	if position < p.leases {
		next.lease = int64(position + 1)
	}
	return next
}

func (s store) valueBytesMax() int { return s.valueBytes*3/2 + 1 }

func (s store) putsPerTxn() int { return min(txnPutsMax, txnBytesMax/(s.valueBytesMax()+putOverhead)) }

// transactions writes count keys, evenly spread over the order of filling, in transactions of many puts.
func (s store) transactions(count int) lean.Load {
	puts, perTxn := s.puts(), s.putsPerTxn()
	var request, op []byte
	written := 0
	next := func(_ int, _ time.Time, dst []byte) (string, []byte) {
		for end := min(written+perTxn, count); written < end; written++ {
			p := puts.at(int(int64(written) * int64(s.keys) / int64(count)))
			request = wire.AppendBytesField(wire.AppendBytesField(request[:0], 1, p.key), 2, p.value)
			request = wire.AppendIntField(request, 3, p.lease)
			op = wire.AppendBytesField(op[:0], 2, request) // RequestOp.request_put
			dst = wire.AppendBytesField(dst, 2, op)        // TxnRequest.success
		}
		return "/etcdserverpb.KV/Txn", dst
	}
	return lean.Load{Plan: loop.Plan{InFlight: 32, Calls: (count + perTxn - 1) / perTxn}, Next: next}
}
