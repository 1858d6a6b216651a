package runtime

import (
	"context"
	"fmt"
	"time"
)

// fileCheckInterval bounds how long a member acknowledges writes after it has lost its files.
const fileCheckInterval = 500 * time.Millisecond

// watchFiles is the worker that stops the member when its log or database is removed or replaced.
func (m *Member) watchFiles(ctx context.Context) error {
	tick := time.NewTicker(fileCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		case <-m.stopping:
			return nil
		}
		if err := m.checkFiles(ctx); err != nil {
			return fmt.Errorf("%w; move the original back if it still exists, or %s", err, replaceMember)
		}
	}
}

func (m *Member) checkFiles(ctx context.Context) error {
	if err := m.boot.wal.CheckFiles(); err != nil {
		return err
	}
	return m.backend.CheckFile(ctx)
}
