//go:build !linux

package wal

import "golang.org/x/sys/unix"

func (diskFile) reserve(int64) error { return unix.ENOTSUP }

func (diskFile) reserveBeyondEnd(int64) error { return unix.ENOTSUP }

func (diskFile) birthTime() int64 { return 0 }

// datasync uses what Go knows of the system: on macOS, fsync alone does not reach the disk.
func (f diskFile) datasync() error { return f.File.Sync() }

func (f diskFile) tryLock() error { return f.flock() }
