package backend

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// With Config.Mlock, only the current database file is locked in memory. A copy or a received snapshot is locked when
// it replaces that file, so the limit on locked memory need not hold both.

// lockMemory locks the file's pages, and makes bbolt lock those that it adds. Only the writer or Open calls it.
func (f *file) lockMemory() error {
	info, err := f.handle.Stat()
	if err == nil {
		err = unix.Mlock(f.mapping(min(info.Size(), f.mapped)))
	}
	if err != nil {
		return fmt.Errorf("lock in memory: %w", err)
	}
	f.db.Mlock = true
	return nil
}

// unlockMemory unlocks a file that is replaced. Its readers may keep it open for long.
func (f *file) unlockMemory() {
	_ = unix.Munlock(f.mapping(f.mapped)) // at the latest, closing the file unlocks it
}
