package backend

import (
	"os"

	"sluice/internal/progress"
)

// readAheadStep is Linux's default read-ahead window. The kernel ignores what one request asks for beyond its window.
const readAheadStep = 128 << 10

// readAhead asks the kernel to read size bytes of h from offset. It may decline.
func readAhead(h *os.File, offset, size int64) {
	for end := offset + size; offset < end; offset += readAheadStep {
		willNeed(h, offset, min(readAheadStep, end-offset))
	}
}

// readWindowBytes is half of what readInOrder has in flight.
const readWindowBytes = 2 << 20

// readInOrder reads and maps all pages of t. Requesting them at once would fill the disk's queue, in which the log's
// syncs wait too. It would also leave them unmapped, and the kernel drops such pages first. It does nothing
// if the pages in use do not fit in the page cache, and nothing more once stop is closed.
func (t *txn) readInOrder(stop <-chan struct{}) {
	if !fitsInCache(t.file.occupied.Load()) {
		return
	}
	step := progress.Begin(t.file.log, "reading the database", int64(len(t.data)), progress.Bytes)
	defer step.End()
	unlessStopped := func(fn func(offset, size int64)) func(offset, size int64) {
		return func(offset, size int64) {
			select {
			case <-stop:
			default:
				fn(offset, size)
			}
		}
	}
	inWindows(int64(len(t.data)),
		unlessStopped(func(offset, size int64) { readAhead(t.file.handle, offset, size) }),
		unlessStopped(func(offset, size int64) {
			mapPages(t.aligned(offset, size))
			step.Add(size)
		}))
}

// inWindows requests and awaits total bytes. It stays one window ahead, so that the disk is never idle.
func inWindows(total int64, request, await func(offset, size int64)) {
	request(0, min(readWindowBytes, total))
	for offset := int64(0); offset < total; offset += readWindowBytes {
		if next := offset + readWindowBytes; next < total {
			request(next, min(readWindowBytes, total-next))
		}
		await(offset, min(readWindowBytes, total-offset))
	}
}
