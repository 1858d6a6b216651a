//go:build long

package archive

import (
	"testing"
	"time"
)

func TestIdleTimeBeforeACrashIsRestorable(t *testing.T) {
	w := newWorld(t)
	w.start(1, "--archive-interval=30s") // only the first write is uploaded before the crash
	d, revision := w.cluster.Members[0], w.put("first")
	w.awaitArchived(revision)
	idle := time.Now()
	w.wantAt(idle, revision)
	last := w.put("second")
	d.Kill()
	w.check(d.Start(w.Context()))
	w.awaitArchived(last)
	w.wantAt(idle, revision)
}
