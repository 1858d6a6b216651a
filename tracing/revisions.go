package tracing

// Revisions remembers which revision each sampled log entry created. With it, a member that did not receive a request
// can add its watch events to the request's trace. A nil Revisions records nothing. It is safe for concurrent use.
type Revisions Trail

// Record notes that applying the entry at index created revision.
func (r *Revisions) Record(index uint64, revision int64) {
	// One stamp stands for a run of consecutive entries and revisions. Its Bytes is the first revision.
	extended, now := false, Clock()
	(*Trail)(r).Backward(func(st *Stamp) bool {
		extended = index == st.Last+1 && revision == st.Bytes+int64(index-st.First)
		if extended {
			st.Last, st.Out = index, now
		}
		return false
	})
	if !extended {
		(*Trail)(r).Record(Stamp{First: index, Last: index, Out: now, Bytes: revision})
	}
}

// Find returns the revision that the entry at index created, or 0 if there is none or it is no longer known.
func (r *Revisions) Find(index uint64) int64 {
	st, ok := (*Trail)(r).Find(index)
	if !ok {
		return 0
	}
	return st.Bytes + int64(index-st.First)
}
