package mvcc

import (
	"sluice/internal/changed"
)

// changeLog is an observer that survives restarts of the store.
type changeLog struct {
	known   []changed.Value
	decided bool
}

func (l *changeLog) Known() []changed.Value { return l.known }
func (l *changeLog) Found(v changed.Value)  { l.known = append(l.known, v) }
func (l *changeLog) Decided(changed.Value)  { l.decided = true }
