package mvcc

// Reclaimable returns the size of the history that a compaction at rev removes from the index, in the units of
// Usage.HistoryBytes. It includes what earlier compactions have yet to remove. It reads every key that has history.
func (v *View) Reclaimable(rev int64) (bytes int64) {
	v.tree.Ascend(func(it item) bool {
		p := it.page
		if p.history == 0 || p.sum.highest < rev {
			bytes += p.history
			return true
		}
		for i := range p.ents {
			e := p.entry(i)
			if e.main < rev {
				bytes += e.tombstoneBytes()
			}
			for _, r := range p.past(i)[:p.unreachable(i, rev)] {
				bytes += r.bytes(e.keyBytes)
			}
		}
		return true
	})
	return bytes
}
