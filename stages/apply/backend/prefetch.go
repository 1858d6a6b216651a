package backend

import "os"

// Prefetch starts to read a record of bucket Key from the disk, unless it is in the page cache. It reports whether it
// did. Without it, Get and its caller wait for each page of the record in turn, because bbolt turns read-ahead off.
func (s *Snapshot) Prefetch(key []byte, valueBytes int) bool {
	return s.request(key, valueBytes) != nil
}

// Preload is like Prefetch, but waits for the read. It does so in a system call, because a goroutine that waits in a
// page fault holds its processor and delays garbage collection.
func (s *Snapshot) Preload(key []byte, valueBytes int) {
	if pages := s.request(key, valueBytes); pages != nil {
		mapPages(pages)
	}
}

// PrefetchDelete starts to read the pages that are needed to find and delete the record after key in bucket Key.
func (s *Snapshot) PrefetchDelete(key []byte) {
	if t := s.base.txn.Load(); t != nil && t.err == nil {
		s.bucket(Key).pages.RequestAround(key, t.keyHeight, t.cached)
	}
}

// request returns the part of the mapping that it has asked the kernel to read, or nil.
func (s *Snapshot) request(key []byte, valueBytes int) []byte {
	t := s.base.txn.Load()
	if t == nil || t.err != nil {
		return nil
	}
	offset, size := s.bucket(Key).pages.UncachedLeaf(key, valueBytes, t.keyHeight, t.cached)
	if size == 0 {
		return nil
	}
	readAhead(t.file.handle, offset, size)
	return t.aligned(offset, size)
}

func (t *txn) cached(offset, size int64) bool { return inPageCache(t.aligned(offset, size)) }

// aligned returns a part of the mapping, from the start of the kernel's page. The file's pages can be smaller.
func (t *txn) aligned(offset, size int64) []byte {
	return t.data[offset-offset%int64(os.Getpagesize()) : offset+size]
}
