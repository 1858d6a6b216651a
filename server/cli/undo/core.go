package undo

import (
	"bytes"
	"iter"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// The limits that a revert starts with. They fit a server with default settings, and shrink if it refuses a request.
const (
	batchOpsMax   = 128
	batchBytesMax = 1 << 20
	// changeOverheadBytes bounds the encoding of a comparison and an operation, without keys and value.
	changeOverheadBytes = 64
)

// records yields keys in ascending order, or ends with an error.
type records = iter.Seq2[*mvccpb.KeyValue, error]

// outcome is what became of a change. The values appear in the output.
type outcome string

const (
	pending      outcome = "pending"
	reverted     outcome = "reverted"
	conflict     outcome = "changed-meanwhile"
	leaseExpired outcome = "lease-expired"
	tooLarge     outcome = "too-large"
	unreadable   outcome = "unreadable" // by the API server of Kubernetes
)

// change is a key that differs between now and the target revision.
type change struct {
	key         []byte
	now, target *mvccpb.KeyValue // nil if the key does not exist
	outcome     outcome
}

func (c *change) action() string {
	switch {
	case c.target == nil:
		return "delete"
	case c.now == nil:
		return "create"
	}
	return "update"
}

func (c *change) bytes() int { return 2*len(c.key) + len(c.target.GetValue()) + changeOverheadBytes }

// sameContent compares what a put can set. Revisions and versions cannot be restored.
func sameContent(a, b *mvccpb.KeyValue) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Lease == b.Lease && bytes.Equal(a.Value, b.Value)
}

// difference returns the changes that turn now into target, in key order. It keeps no key that is the same in both.
func difference(now, target records) ([]*change, error) {
	pull, stop := iter.Pull2(now)
	defer stop()
	var changes []*change
	add := func(key []byte, now, target *mvccpb.KeyValue) {
		if !sameContent(now, target) {
			changes = append(changes, &change{key: key, now: now, target: target, outcome: pending})
		}
	}
	have, err, _ := pull() // nil at the end, and with an error
	for want, targetErr := range target {
		if targetErr != nil {
			return nil, targetErr
		}
		for ; have != nil && bytes.Compare(have.Key, want.Key) < 0; have, err, _ = pull() {
			add(have.Key, have, nil)
		}
		switch {
		case err != nil:
			return nil, err
		case have != nil && bytes.Equal(have.Key, want.Key):
			add(want.Key, have, want)
			have, err, _ = pull()
		default:
			add(want.Key, nil, want)
		}
	}
	for ; have != nil; have, err, _ = pull() {
		add(have.Key, have, nil)
	}
	if err != nil {
		return nil, err
	}
	return changes, nil
}

// leaveWrittenSince settles the changes whose key was written after a revision.
func leaveWrittenSince(changes []*change, revision int64) {
	for _, c := range changes {
		if c.now.GetModRevision() > revision {
			c.outcome = conflict
		}
	}
}

// core cuts changes into transactions, and records what the server said about each.
type core struct {
	queue            []*change // in the order of writing
	opsMax, bytesMax int
}

// newCore puts the deletions first, because they make room under a prefix quota.
func newCore(changes []*change) *core {
	var deletions, puts []*change
	for _, c := range changes {
		if c.target == nil {
			deletions = append(deletions, c)
		} else {
			puts = append(puts, c)
		}
	}
	return &core{queue: slices.Concat(deletions, puts), opsMax: batchOpsMax, bytesMax: batchBytesMax}
}

// next returns the first pending changes that fit the limits, and at least one. It returns none when all are settled.
func (c *core) next() (batch []*change) {
	for len(c.queue) > 0 && c.queue[0].outcome != pending {
		c.queue = c.queue[1:]
	}
	size := 0
	for _, ch := range c.queue {
		if ch.outcome != pending {
			continue
		}
		size += ch.bytes()
		if len(batch) > 0 && (len(batch) == c.opsMax || size > c.bytesMax) {
			break
		}
		batch = append(batch, ch)
	}
	return batch
}

// committed records that the transaction of batch succeeded.
func (c *core) committed(batch []*change) {
	for _, ch := range batch {
		ch.outcome = reverted
	}
}

// guardFailed takes the present records of the keys of batch. Keys that nobody has touched stay pending. A key that
// already has its target content counts as reverted: an earlier attempt may have committed without a response.
func (c *core) guardFailed(batch []*change, present []*mvccpb.KeyValue) {
	for i, ch := range batch {
		switch {
		case sameContent(present[i], ch.target):
			ch.outcome = reverted
		case present[i].GetModRevision() != ch.now.GetModRevision():
			ch.outcome = conflict
		}
	}
}

// refusedOps records that batch, of two or more changes, has too many operations for the server.
func (c *core) refusedOps(batch []*change) { c.opsMax = len(batch) / 2 }

// refusedSize records that batch is too large for the server.
func (c *core) refusedSize(batch []*change) {
	if len(batch) == 1 {
		batch[0].outcome = tooLarge
		return
	}
	size := 0
	for _, ch := range batch {
		size += ch.bytes()
	}
	c.bytesMax = size / 2
}

// byLease groups the pending changes that need a lease.
func byLease(changes []*change) map[int64][]*change {
	groups := map[int64][]*change{}
	for _, c := range changes {
		if id := c.target.GetLease(); id != 0 && c.outcome == pending {
			groups[id] = append(groups[id], c)
		}
	}
	return groups
}

// transaction writes batch if none of its keys has changed. A key that does not exist has mod revision 0.
func transaction(batch []*change) *pb.TxnRequest {
	txn := &pb.TxnRequest{}
	for _, c := range batch {
		txn.Compare = append(txn.Compare, &pb.Compare{
			Key: c.key, Target: pb.Compare_MOD, Result: pb.Compare_EQUAL,
			TargetUnion: &pb.Compare_ModRevision{ModRevision: c.now.GetModRevision()},
		})
		op := &pb.RequestOp{}
		if c.target == nil {
			op.Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: c.key}}
		} else {
			op.Request = &pb.RequestOp_RequestPut{
				RequestPut: &pb.PutRequest{Key: c.key, Value: c.target.Value, Lease: c.target.Lease},
			}
		}
		txn.Success = append(txn.Success, op)
	}
	return txn
}
