package backend

import (
	"bytes"
	"context"
	"hash"
	"hash/crc32"
	"sync/atomic"

	"sluice/stages/apply/backend/internal/boltfile"
)

// pinned is a hold on the last commit's read transaction, on its way from the writer to somebody who may
// have stopped waiting.
type pinned struct {
	state atomic.Int32
	ready chan struct{} // closed by the writer after base was set
	base  *base
}

const (
	pinWaiting int32 = iota
	pinDelivered
	pinGivenUp
)

// deliver is the writer's: b comes with a hold.
func (p *pinned) deliver(b *base) {
	p.base = b
	if !p.state.CompareAndSwap(pinWaiting, pinDelivered) {
		b.release()
	}
	close(p.ready)
}

// giveUp is the receiver's. It reports false if the delivery came first.
func (p *pinned) giveUp() bool { return p.state.CompareAndSwap(pinWaiting, pinGivenUp) }

// pin returns the read transaction of the last commit, after everything sealed before, with a hold.
func (b *Backend) pin(ctx context.Context) (*base, error) {
	p := &pinned{ready: make(chan struct{})}
	if err := b.send.Send(ctx, pin{p}); err != nil {
		return nil, b.because(err)
	}
	if err := b.stepIfManual(ctx); err != nil {
		return nil, err
	}
	var why error
	select {
	case <-p.ready:
		return p.base, nil
	case <-ctx.Done():
		why = ctx.Err()
	case <-b.ended:
		why = b.failure()
	}
	if p.giveUp() {
		return nil, why
	}
	<-p.ready
	return p.base, nil
}

// Hash returns the checksum that etcd's Hash gives: over every bucket except what members keep differently.
// What apply has written before the call is in it. Writes and reads go on.
//
// Rule: contract/disk-and-peer.md 10.3.
func (b *Backend) Hash(ctx context.Context) (uint32, error) {
	if b.pending.Load() {
		if err := b.demand(ctx); err != nil {
			return 0, err
		}
	}
	base, err := b.pin(ctx)
	if err != nil {
		return 0, err
	}
	defer base.release()
	h := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	err = b.monitor.check(func() error { return hashTx(base.wait().tree, h) })
	return h.Sum32(), err
}

// hashTx feeds h with the name and the pairs of every bucket.
func hashTx(tree *boltfile.File, h hash.Hash32) error {
	names := tree.Root().Seek(nil)
	for ; names.Key != nil; names.Next() {
		b, err := tree.Bucket(names.Key)
		if err != nil {
			return err
		}
		h.Write(names.Key)
		meta := string(names.Key) == Meta.String()
		err = b.Each(func(k, v []byte) {
			if meta && (bytes.Equal(k, metaTerm) || bytes.Equal(k, metaIndex) || bytes.Equal(k, metaStorageVersion)) {
				return
			}
			h.Write(k)
			h.Write(v)
		})
		if err != nil {
			return err
		}
	}
	return names.Err()
}
