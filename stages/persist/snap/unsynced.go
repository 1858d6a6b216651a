package snap

import (
	"io"
	"time"
)

const (
	// unsyncedBytesMax limits the dirty pages of a copy. The kernel would collect gigabytes, and every other sync on the
	// volume would wait while it writes them.
	unsyncedBytesMax = 16 << 20
	// syncWaitMax is how long a sync may hold up a transfer. The sender gives up if a write blocks for five seconds.
	syncWaitMax = time.Second
)

// syncingWriter syncs one half of unsyncedBytesMax while the other half arrives.
type syncingWriter struct {
	to       io.Writer
	sync     func() error
	unsynced int
	result   chan error    // of the sync in flight, or nil
	took     time.Duration // of all syncs; the one in flight owns it
}

func (w *syncingWriter) Write(p []byte) (int, error) {
	n, err := w.to.Write(p)
	w.unsynced += n
	if err != nil || w.unsynced < unsyncedBytesMax/2 {
		return n, err
	}
	w.unsynced = 0
	if err = w.await(time.After(syncWaitMax)); err == nil && w.result == nil {
		w.result = make(chan error, 1)
		go func() {
			began := time.Now()
			err := w.sync()
			w.took += time.Since(began)
			w.result <- err
		}()
	}
	return n, err
}

// await returns the result of the sync in flight, or nil at the timeout. The last call must have no timeout, because
// the kernel reports a lost write to only one sync.
func (w *syncingWriter) await(timeout <-chan time.Time) (err error) {
	if w.result != nil {
		select {
		case err = <-w.result:
			w.result = nil
		case <-timeout:
		}
	}
	return err
}
