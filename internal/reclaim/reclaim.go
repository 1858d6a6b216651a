// Package reclaim frees large files gradually. A file system that frees or discards many blocks at once delays every
// sync on its volume, including those of the log.
//
// Use it only for files that no other program copies. Truncation changes pages that sendfile or splice has queued, even
// after the sender has closed the file.
package reclaim

import (
	"os"
	"path/filepath"

	"sluice/internal/durable"
	"sluice/internal/pacer"
)

const (
	// StepBytes is the least amount that is freed at once.
	StepBytes = 2 << 20
	// fullSpeedBytes is the step of a job that is not paced.
	fullSpeedBytes = 8 << 20
)

// Shrink truncates a removed file in steps. permit precedes each step and returns its size, or 0 to stop. Closing f
// frees the rest, so errors do not matter. f must be open for writing, under a name in the directory that held it.
//
// A file that has another name or another reader is left whole. So is one whose volume is remote or needs the space.
func Shrink(f *os.File, permit func() (bytes int64)) {
	dir := filepath.Dir(f.Name())
	info, err := f.Stat()
	if err != nil || info.Size() <= StepBytes || !suitable(dir, info.Size()) {
		return
	}
	// Without the sync, a power loss could bring the name back with a part of the content.
	if durable.SyncDir(dir) != nil || !lastReference(f) {
		return
	}
	for size := info.Size(); size > StepBytes; {
		step := permit()
		size = max(size-step, StepBytes)
		// Without the sync, the file system would collect the steps and free them in one journal commit.
		if step == 0 || !suitable(dir, size) || f.Truncate(size) != nil || f.Sync() != nil {
			return
		}
	}
}

// Paced returns a permit function for Shrink that takes each step as a portion of job, until stop is closed.
func Paced(job *pacer.Job, stop <-chan struct{}) func() (bytes int64) {
	var step int64
	return func() int64 {
		job.Done(step)
		step, _ = job.Permit(stop, fullSpeedBytes)
		select {
		case <-stop:
			return 0
		default:
		}
		job.Start()
		step = max(step, StepBytes)
		return step
	}
}
