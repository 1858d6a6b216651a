package mvcc

// lineage checks that each record of one key continues the one before. It sees only records above the compaction
// revision.
//
// It demands little of a generation that began at or below that revision. etcd's compaction drops the put of a key
// that was deleted and put again in the compaction revision, and etcd renumbers such a generation at every restart.
type lineage struct {
	create, version int64 // of the previous record; 0 if there is none or it is a tombstone
	anchored        bool  // a generation has begun or ended above the compaction revision
}

func (l *lineage) add(rev revision, create, version, compactRev int64) error {
	live := l.version > 0
	var ok bool
	switch {
	case !l.anchored && compactRev > 1:
		ok = live || rev.deleted() || version == 1 || create <= compactRev
	case rev.deleted():
		ok = live
	default:
		ok = version == l.version+1 && (!live || create == l.create)
	}
	if !ok {
		return recordError(rev, "does not continue the history of its key")
	}
	*l = lineage{create, version, l.anchored || rev.deleted() || version == 1}
	return nil
}
