package backend

import "context"

// Log is the member's WAL, as far as the database must know it.
type Log interface {
	// AwaitStored returns nil once the committed entries up to index are synced. Only the writer calls it.
	AwaitStored(ctx context.Context, index uint64) error
}

// Follow makes every commit wait until log has the entries that it covers. Apply may run ahead of the WAL, but the file
// must not: after a crash, the log would not continue it. Call Follow before Run.
func (b *Backend) Follow(log Log) { b.wal = log }

// awaitLog waits until the WAL covers the sealed buffers.
func (b *Backend) awaitLog(ctx context.Context, set []*buffer) error {
	if b.wal == nil || len(set) == 0 {
		return nil
	}
	return b.wal.AwaitStored(ctx, set[len(set)-1].seal.Index)
}
