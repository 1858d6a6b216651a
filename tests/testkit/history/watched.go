package history

import "fmt"

// Watched returns an error unless w got every change of its keys from w.From on, each once, in order, none of
// one revision in two responses, up to the last that it got; and unless its progress notifications told the
// truth. changes are those of the store, from at most w.From on. At least until is how far it must have come:
// all its changes up to that revision, 0 for no demand.
//
// Rule: etcd's watch guarantees: ordered, unique, reliable, atomic, resumable, bookmarkable.
func Watched(w Watch, changes []Change, until int64) error {
	var due []Change
	for _, c := range changes {
		if c.Revision >= w.From && (w.Key == "" || w.Key == c.Key) {
			due = append(due, c)
		}
	}
	at, last := 0, int64(0)
	for i, r := range w.Responses {
		for n, c := range r.Changes {
			if n == 0 && c.Revision == last {
				return fmt.Errorf("history: watch of %q from %d: response %d tears revision %d", w.Key, w.From, i, last)
			}
			if at == len(due) || due[at] != c {
				return fmt.Errorf("history: watch of %q from %d: response %d has %+v, due is %s",
					w.Key, w.From, i, c, next(due, at))
			}
			last = c.Revision
			at++
		}
		if r.Progress && at < len(due) && due[at].Revision <= r.Revision {
			return fmt.Errorf("history: watch of %q from %d: progress to %d before %+v", w.Key, w.From, r.Revision, due[at])
		}
		if !r.Progress && r.Revision < last {
			return fmt.Errorf("history: watch of %q from %d: response %d of revision %d holds a change of %d",
				w.Key, w.From, i, r.Revision, last)
		}
	}
	if at < len(due) && due[at].Revision <= until {
		return fmt.Errorf("history: watch of %q from %d ended before %+v", w.Key, w.From, due[at])
	}
	return nil
}

func next(due []Change, at int) string {
	if at == len(due) {
		return "nothing"
	}
	return fmt.Sprintf("%+v", due[at])
}
