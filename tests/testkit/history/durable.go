package history

import (
	"fmt"
	"slices"
)

// Durable returns an error unless every acknowledged write is among the changes, at its revision and alone
// there, and the changes themselves follow from one another. compacted is the revision up to which history
// is forgotten and not among the changes: 0 for none. Acknowledged writes up to it are not looked for.
func Durable(ops []Operation, changes []Change, compacted int64) error {
	byRevision := map[int64][]Change{}
	for _, c := range changes {
		byRevision[c.Revision] = append(byRevision[c.Revision], c)
	}
	for _, o := range ops {
		if o.Outcome != Known || !o.writes() || o.Response.Revision <= compacted {
			continue
		}
		want := o.Request.Then
		if o.Request.Kind == Delete {
			want = []Write{{Key: o.Request.Key, Delete: true}}
		}
		got := writesOf(byRevision[o.Response.Revision])
		for _, w := range want {
			inTxn := len(want) > 1 // where a delete that finds nothing leaves no change
			if !slices.Contains(got, w) && !(w.Delete && inTxn) {
				return fmt.Errorf("history: acknowledged and lost: client %d: %+v at revision %d, where the store has %+v",
					o.Client, w, o.Response.Revision, got)
			}
		}
		if len(got) > len(want) {
			return fmt.Errorf("history: revision %d was given to client %d for %+v, the store has %+v there",
				o.Response.Revision, o.Client, want, got)
		}
	}
	if compacted > 0 {
		return nil
	}
	return consistent(changes)
}

// consistent returns an error unless create revisions and versions follow from the changes before.
func consistent(changes []Change) error {
	last := map[string]Change{}
	for _, c := range changes {
		before, alive := last[c.Key]
		alive = alive && !before.Delete
		switch {
		case c.Delete && !alive:
			return fmt.Errorf("history: revision %d deletes %q, which is not there", c.Revision, c.Key)
		case c.Delete:
		case alive && (c.Create != before.Create || c.Version != before.Version+1),
			!alive && (c.Create != c.Revision || c.Version != 1):
			return fmt.Errorf("history: %+v after %+v", c, before)
		}
		last[c.Key] = c
	}
	return nil
}
