package rows

import (
	"fmt"
	"math/rand/v2"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/load/builtin"
	"sluice/bench/load/lean"
	"sluice/stages/wire"
)

// guarded updates keys as Kubernetes does: each call in flight owns some keys, so that every transaction
// but the first on a key finds it as it was left.
type guarded struct {
	first  int // of the connection's keys
	keys   int // per slot
	value  []byte
	last   []int64 // revision by key, from first on
	chosen []int   // by slot
	key    []byte
}

func (s settings) guardedPuts(name string, conns, clients, keys, size int, main ...string) cell {
	slots := (clients + conns - 1) / conns
	each := max(1, keys/(slots*conns))
	return calls{settings: s, name: name, op: "transaction", leanCalls: func(conn int) lean.Load {
		c := &guarded{
			first: conn * slots * each, keys: each, value: builtin.Noise(size),
			last: make([]int64, slots*each), chosen: make([]int, slots),
		}
		return lean.Load{Next: c.next, Answer: c.answer}
	}}.lean(conns, clients, main...)
}

// next appends the transaction that Kubernetes updates with: if the key was last modified at a revision, put, else get.
func (c *guarded) next(slot int, _ time.Time, dst []byte) (string, []byte) {
	k := slot*c.keys + rand.IntN(c.keys)
	c.chosen[slot], c.key = k, appendKey(c.key[:0], c.first+k)
	txn := wire.TxnRequest{
		Compare: []wire.Compare{{Target: int32(pb.Compare_MOD), Key: c.key, Operand: wire.OperandMod, Int: c.last[k]}},
		Success: []wire.RequestOp{{Put: &wire.PutRequest{Key: c.key, Value: c.value}}},
		Failure: []wire.RequestOp{{Range: &wire.RangeRequest{Key: c.key}}},
	}
	return methodTxn, txn.Append(dst)
}

// answer keeps the key's revision: that of the transaction if it put, else what the get says.
func (c *guarded) answer(slot int, msg []byte) error {
	succeeded, err := dig(msg, 2)
	if err != nil {
		return err
	}
	last := &c.last[c.chosen[slot]]
	if succeeded == 1 {
		*last, err = dig(msg, 1, 3)
		return err
	}
	if *last > 0 {
		return fmt.Errorf("the guard of a key that nobody else writes failed at revision %d", *last)
	}
	*last, err = dig(msg, 3, 1, 2, 3) // the first response's range's first key's modification revision
	return err
}

// W4: the write of Kubernetes. The stock client reads a random key and updates it as of what was read.
func txns(s settings) []cell {
	value := string(builtin.Noise(1300))
	update := calls{settings: s, name: "get, then guarded put 1.3 KB", op: "get and transaction"}
	update.stockCall = func(c client) {
		k := key(rand.IntN(s.keys()))
		read := c.get(k).Kvs
		expect(c.t, "the number of keys that were read", len(read), 1)
		unchanged := clientv3.Compare(clientv3.ModRevision(k), "=", read[0].ModRevision)
		_, err := c.Txn(c.t).If(unchanged).Then(clientv3.OpPut(k, value)).Else(clientv3.OpGet(k)).Commit()
		c.t.Check(err)
	}
	return on(member(filled(s.keys(), 1300)),
		s.guardedPuts("guarded put 1.3 KB", 8, 64, s.keys(), 1300, CPU), update.stock(8, 64, CPU))
}
