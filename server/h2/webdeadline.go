package h2

import "time"

// SetWriteDeadline supports http.ResponseController. The request is reset unless the deadline is changed before t. The
// zero time removes the deadline.
func (w *webWriter) SetWriteDeadline(t time.Time) error {
	if w.deadline != nil {
		w.deadline.Stop()
		w.deadline = nil
	}
	if !t.IsZero() {
		call := Call{w.s.c, w.s.id}
		w.deadline = time.AfterFunc(time.Until(t), func() { call.Reset() })
	}
	return nil
}
