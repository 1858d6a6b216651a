package backend

import (
	"os"

	"golang.org/x/sys/unix"

	"sluice/internal/pacer"
	"sluice/internal/reclaim"
)

// closeReplaced closes a database that another has replaced, and frees it gradually.
func (b *Backend) closeReplaced(f *file) {
	fd, err := unix.FcntlInt(f.handle.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	f.close()
	if err == nil {
		// The closer must be ready for the next file.
		b.discards.Go(func() { b.discard(os.NewFile(uintptr(fd), b.cfg.Path)) })
	}
}

// discard frees and closes a file that has no name. It stops pausing near the volume's reserve, and when Run ends.
func (b *Backend) discard(h *os.File) {
	job := b.cfg.Pacer.Begin(pacer.Purge, nil)
	defer job.End()
	permit := reclaim.Paced(job, b.ended)
	reclaim.Shrink(h, func() int64 {
		if b.cfg.checkReserve(b.inUse.Load()) != nil {
			return 0
		}
		return permit()
	})
	_ = h.Close() // there is nothing to flush
}
