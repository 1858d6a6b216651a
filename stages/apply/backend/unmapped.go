package backend

import "unsafe"

// unmappedBytesMin is the smallest value for which CopyUnmapped spends a system call.
const unmappedBytesMin = 256

// CopyUnmapped copies a value that s has returned to dst. A value in the file is read without touching the mapping, so
// that a slow disk does not hold a processor in a page fault.
func (s *Snapshot) CopyUnmapped(dst, value []byte) {
	if t := s.base.txn.Load(); t != nil && len(value) >= unmappedBytesMin {
		offset := address(value) - address(t.data) // wraps around for a value below the mapping
		if offset < uintptr(len(t.data)) {
			if _, err := t.file.handle.ReadAt(dst[:len(value)], int64(offset)); err == nil {
				return
			}
		}
	}
	copy(dst, value) // after a failed read this faults, which is reported as damage
}

func address(b []byte) uintptr { return uintptr(unsafe.Pointer(unsafe.SliceData(b))) }
