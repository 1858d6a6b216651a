package mvcc

import "sluice/stages/apply/backend"

const (
	// preloadBytesMin is the smallest record that is preloaded. It spans several pages, and the check is cheap beside
	// the cost of copying it.
	preloadBytesMin = 4 << 10
	// A range reads this many records from the backend one at a time, and the others in groups.
	ungroupedMax = 8
	// groupRowsMax and groupBytesMax bound a group, whose reads from the disk are in flight together.
	groupRowsMax, groupBytesMax = 256, 2 << 20
	// sampleEvery is the distance between the records that tell whether a group is in the page cache.
	sampleEvery = 16
)

// preload reads a large record from the disk in one request.
func (st *state) preload(r record) {
	if s, ok := st.reader.(*backend.Snapshot); ok && r.size >= preloadBytesMin {
		s.Preload(r.revision().append(make([]byte, 0, tombstoneBytes)), int(r.size))
	}
}

// inBackend reports whether writing f's row reads the backend.
func (w *rows) inBackend(f *found) bool {
	return !f.newest || !w.keysOnly && f.entry().slab == noSlab
}

// writeAlone writes a row that belongs to no group.
func (w *rows) writeAlone(f *found) {
	if w.inBackend(f) {
		w.ungrouped++
		w.st.preload(f.record)
	}
	w.write(f)
}

// add writes f's row now or with its group. The caller must call flush after the last one.
func (w *rows) add(f *found) {
	if w.ungrouped < ungroupedMax {
		w.writeAlone(f)
		return
	}
	w.group = append(w.group, *f)
	if w.groupBytes += int64(f.size); len(w.group) == groupRowsMax || w.groupBytes >= groupBytesMax {
		w.flush()
	}
}

// flush writes the rows of the group. The file is in revision order, so their records are scattered over it.
func (w *rows) flush() {
	if w.prefetch(sampleEvery) {
		w.prefetch(1)
		w.st.preload(w.group[len(w.group)-1].record) // by then, most of the earlier reads are done
	}
	for i := range w.group {
		w.write(&w.group[i])
	}
	w.group, w.groupBytes = w.group[:0], 0
}

// prefetch requests every n-th record of the group, and reports whether any has to come from the disk.
func (w *rows) prefetch(n int) (uncached bool) {
	s, ok := w.st.reader.(*backend.Snapshot)
	var key [tombstoneBytes]byte
	for i := 0; ok && i < len(w.group); i += n {
		if f := &w.group[i]; w.inBackend(f) && s.Prefetch(f.revision().append(key[:0]), int(f.size)) {
			uncached = true
		}
	}
	return uncached
}
