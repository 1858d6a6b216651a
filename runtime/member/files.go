package member

import (
	"context"
	"time"

	"sluice/runtime/workers/worker"
)

// fileCheckInterval bounds how long a member acknowledges writes after it has lost its files.
const fileCheckInterval = 500 * time.Millisecond

// watchFiles is the worker that stops the member when its log or database is removed or replaced.
func (m *Member) watchFiles(ctx context.Context) error {
	return worker.Every(ctx, m.env, fileCheckInterval, m.boot.CheckFiles)
}
