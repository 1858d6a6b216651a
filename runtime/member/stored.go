package member

import "context"

// storedIndex is the last entry that is both committed and synced to this member's WAL. apply may be ahead of it.
// Whatever makes applied state durable, or reads applied entries from the WAL, waits for it.
type storedIndex struct{ index *appliedIndex }

func (s storedIndex) get() uint64 { return s.index.get() }

// raise is called by one goroutine at a time. After a start, the database can prove more than raft's commit index.
func (s storedIndex) raise(index uint64) {
	if index > s.get() {
		s.index.set(index)
	}
}

// AwaitStored implements backend.Log.
func (s storedIndex) AwaitStored(ctx context.Context, index uint64) error {
	if s.index.await(ctx, index, nil) != nil {
		return context.Cause(ctx)
	}
	return nil
}
