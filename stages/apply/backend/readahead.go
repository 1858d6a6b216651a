package backend

import (
	"context"
	"os"
)

// readAheadStep is Linux's default read-ahead window. The kernel ignores what one request asks for beyond its window.
const readAheadStep = 128 << 10

// readAhead asks the kernel to read the first size bytes of h. It may decline.
func readAhead(h *os.File, size int64) {
	for at := int64(0); at < size; at += readAheadStep {
		willNeed(h, at, readAheadStep)
	}
}

// preload is readAhead for the database at path, until ctx ends. bbolt advises random access, so a copy of an uncached
// file would otherwise read it one page at a time.
func preload(ctx context.Context, path string, size int64) {
	h, err := os.Open(path)
	if err != nil {
		return // the copy reads through bbolt's own descriptor
	}
	defer func() { _ = h.Close() }() // nothing was written
	for at := int64(0); at < size && ctx.Err() == nil; at += readAheadStep {
		willNeed(h, at, readAheadStep)
	}
}
