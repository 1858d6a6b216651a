package scale

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"sluice/bench/internal/probe"
	"sluice/bench/lean"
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

// fill grants the leases, and then writes the keys in a scattered order, in transactions of many puts.
func (s store) fill(ctx context.Context, address string) error {
	conn, err := lean.Dial(ctx, address, nil, nil)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // all calls have returned
	if s.leases > 0 {
		if _, err := conn.Run(ctx, s.grants()); err != nil {
			return fmt.Errorf("grant leases: %w", err)
		}
	}
	if _, err := conn.Run(ctx, s.transactions()); err != nil {
		return fmt.Errorf("write keys: %w", err)
	}
	return nil
}

func (s store) grants() lean.Load {
	var id int64
	next := func(_ int, _ time.Time, dst []byte) (string, []byte) {
		id++
		return "/etcdserverpb.Lease/LeaseGrant", wire.AppendIntField(wire.AppendIntField(dst, 1, leaseTTL), 2, id)
	}
	return lean.Load{InFlight: 256, Ops: s.leases, Next: next}
}

func (s store) transactions() lean.Load {
	random := rand.NewChaCha8([32]byte{})
	noise := make([]byte, s.valueBytes*3/2+1)
	_, _ = random.Read(noise) // never fails
	perTxn := min(txnPutsMax, txnBytesMax/(len(noise)+putOverhead))
	var key, put, op []byte
	written := 0
	next := func(_ int, _ time.Time, dst []byte) (string, []byte) {
		for end := min(written+perTxn, s.keys); written < end; written++ {
			n := probe.Scatter(written, s.keys)
			key = fmt.Appendf(key[:0], prefix+"namespace-%06d/thing-%09d", n/100, n)
			size := s.valueBytes/2 + int(random.Uint64()%uint64(s.valueBytes+1))
			put = wire.AppendBytesField(wire.AppendBytesField(put[:0], 1, key), 2, noise[:size])
			if written < s.leases {
				put = wire.AppendIntField(put, 3, int64(written+1))
			}
			op = wire.AppendBytesField(op[:0], 2, put) // RequestOp.request_put
			dst = wire.AppendBytesField(dst, 2, op)    // TxnRequest.success
		}
		return "/etcdserverpb.KV/Txn", dst
	}
	return lean.Load{InFlight: 32, Ops: (s.keys + perTxn - 1) / perTxn, Next: next}
}
