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
	// aheadSurvivors and aheadGapsMax bound how far a compaction requests pages ahead of its walk.
	aheadSurvivors, aheadGapsMax = 2 * skipMax, 64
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
	w.groupBytes += int64(f.size)
	if len(w.group) == groupRowsMax || w.groupBytes >= groupBytesMax {
		w.flush()
	}
}

// flush writes the rows of the group. The file is in revision order, so their records are scattered over it.
func (w *rows) flush() {
	if s, ok := w.st.reader.(*backend.Snapshot); ok && w.prefetch(s, sampleEvery) != nil {
		if last := w.prefetch(s, 1); last != nil { // once that has arrived, most of the earlier ones have too
			s.Preload(last.revision().append(nil), int(last.size))
		}
	}
	for i := range w.group {
		w.write(&w.group[i])
	}
	w.group, w.groupBytes = w.group[:0], 0
}

// prefetch requests every n-th backend record of the group. It returns the last that must come from the disk, or nil.
func (w *rows) prefetch(s *backend.Snapshot, n int) (last *found) {
	var key [tombstoneBytes]byte
	seen := 0
	for i := range w.group {
		f := &w.group[i]
		if !w.inBackend(f) {
			continue
		}
		if seen%n == 0 && s.Prefetch(f.revision().append(key[:0]), int(f.size)) {
			last = f
		}
		seen++
	}
	return last
}

// prefetch requests the pages around the next gaps between survivors. The walk seeks to each, so a scan's read-ahead
// misses them, and the walk and the commit would wait for each page in turn.
func (c *Compaction) prefetch(v *View) {
	s, ok := v.reader.(*backend.Snapshot)
	if !ok {
		return
	}
	var key [tombstoneBytes]byte
	end := min(c.met+aheadSurvivors, len(c.keep))
	for i, gaps := c.met+1, 0; i < end && gaps < aheadGapsMax; i++ {
		if !c.keep[i-1].continuesRun() || c.keep[i].continuesRun() {
			continue
		}
		gaps++
		if i > c.fetched {
			s.PrefetchDelete(c.keep[i-1].revision().append(key[:0]))
			c.fetched = i
		}
	}
}
