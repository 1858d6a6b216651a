package backend

import "context"

// SetManual prepares the backend for a simulator that calls Step and Tick instead of Run, from one goroutine. A call
// that would wait for the writer then runs Step itself, and one that would wait for apply to seal calls seal.
// Defragmentation is unavailable, and the file must not outgrow its mapping.
func (b *Backend) SetManual(seal func(context.Context) error) { b.manualSeal = seal }

// Runnable reports whether the writer has work.
func (b *Backend) Runnable() bool {
	return len(b.seals.Receiver().Ready())+len(b.in.Receiver().Ready()) > 0
}

// Step commits the sealed buffers and serves the queued requests. After Close it returns mailbox.ErrClosed.
func (b *Backend) Step(ctx context.Context) error {
	requests, closed := b.in.Receiver().TryReceive(nil)
	for _, m := range requests {
		if err := b.flushSealed(ctx); err != nil {
			return err
		}
		if err := b.handle(m); err != nil {
			return err
		}
	}
	if err := b.flushSealed(ctx); err != nil {
		return err
	}
	return closed
}

// Tick ends a batch interval: it asks apply to seal any buffered changes.
func (b *Backend) Tick() {
	if b.pending.Load() {
		b.due.Store(true)
		b.signal()
	}
}

// stepIfManual precedes every wait for the writer.
func (b *Backend) stepIfManual(ctx context.Context) error {
	if b.manualSeal == nil {
		return nil
	}
	return b.Step(ctx)
}

// sealIfManual precedes every wait for a seal.
func (b *Backend) sealIfManual(ctx context.Context) error {
	if b.manualSeal == nil {
		return nil
	}
	if err := b.Step(ctx); err != nil { // apply seals only if the writer has room
		return err
	}
	return b.manualSeal(ctx)
}
