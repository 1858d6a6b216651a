package tracing

// Revisions remembers which revision each sampled log entry created. With it, a member that did not receive a request
// can add its watch events to the request's trace. A nil Revisions records nothing. It is safe for concurrent use.
type Revisions Trail

// Record notes that applying the entry at index created revision.
func (r *Revisions) Record(index uint64, revision int64) {
	(*Trail)(r).Record(Stamp{First: index, Last: index, Bytes: revision})
}

// Find returns the revision that the entry at index created, or 0 if there is none or it is no longer known.
func (r *Revisions) Find(index uint64) int64 {
	st, _ := (*Trail)(r).Find(index)
	return st.Bytes
}
