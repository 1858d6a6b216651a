// Package reclaim frees large files gradually. A file system that frees or discards many blocks at once delays every
// sync on its volume, including those of the log.
//
// Use it only for files that no other program copies. Truncation changes pages that sendfile or splice has queued, even
// after the sender has closed the file.
package reclaim

import (
	"os"
	"path/filepath"
	"time"

	"sluice/internal/durable"
)

const (
	// StepBytes is the amount that is freed at once.
	StepBytes = 2 << 20
	// stepPause limits the rate to 200 MiB/s.
	stepPause = 10 * time.Millisecond
)

// Shrink truncates a removed file in steps for as long as pause, which precedes each step, returns true. Closing f
// frees the rest, so errors do not matter. f must be open for writing, under a name in the directory that held it.
//
// A file that has another name or another reader is left whole. So is one whose volume is remote or needs the space.
func Shrink(f *os.File, pause func() bool) {
	dir := filepath.Dir(f.Name())
	info, err := f.Stat()
	if err != nil || info.Size() <= StepBytes || !suitable(dir, info.Size()) {
		return
	}
	// Without the sync, a power loss could bring the name back with a part of the content.
	if durable.SyncDir(dir) != nil || !lastReference(f) {
		return
	}
	for size := info.Size() - StepBytes; size > 0; size -= StepBytes {
		if !pause() || !suitable(dir, size) || f.Truncate(size) != nil {
			return
		}
	}
}

// Pause waits between two steps. It returns false once stop is closed.
func Pause(stop <-chan struct{}) bool {
	select {
	case <-time.After(stepPause):
		return true
	case <-stop:
		return false
	}
}
