package concurrency

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/stages/wire"
)

// suffixSeparator comes between the lease and the random suffix of a unique key.
const suffixSeparator = '-'

// plainKey returns the key that etcd gives to the call.
func (p *entry) plainKey() []byte { return strconv.AppendInt(bytes.Clone(p.prefix), p.lease, 16) }

// newKey returns a key to create. A unique one is never created twice, so a late Unlock of it finds nothing.
func (p *entry) newKey() []byte {
	if !p.unique {
		return p.plainKey()
	}
	return fmt.Appendf(p.plainKey(), "%c%016x", suffixSeparator, rand.Uint64())
}

// ownKeys returns a request for the keys that other calls with the same name and lease may have created.
func (p *entry) ownKeys() *wire.RangeRequest {
	if !p.lock {
		return &wire.RangeRequest{Key: p.plainKey()}
	}
	return &wire.RangeRequest{
		Key: p.plainKey(), RangeEnd: append(p.plainKey(), suffixSeparator+1),
		SortTarget: sortByCreation, SortOrder: sortAscend,
	}
}

// findOwn returns the oldest key of the call in the response to ownKeys, or nil. That range can also hold the keys of
// a nested name. A lease has two keys only if a member without unique keys has added the second.
func (p *entry) findOwn(kvs []*mvccpb.KeyValue) *mvccpb.KeyValue {
	plain := p.plainKey()
	i := slices.IndexFunc(kvs, func(kv *mvccpb.KeyValue) bool {
		return kv.Lease == p.lease || bytes.Equal(kv.Key, plain)
	})
	if i < 0 {
		return nil
	}
	return kvs[i]
}

// noOwnKey returns the comparisons that hold if findOwn would find nothing.
func (p *entry) noOwnKey() []wire.Compare {
	own := p.ownKeys()
	compares := modifiedAt(own.Key, 0)
	if !p.lock {
		return compares
	}
	return append(compares, wire.Compare{
		Key: own.Key, RangeEnd: own.RangeEnd,
		Result: compareNotEqual, Target: compareLease, Operand: wire.OperandLease, Int: p.lease,
	})
}
