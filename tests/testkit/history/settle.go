package history

import (
	"cmp"
	"fmt"
	"slices"
)

// settled is the operations with the outcome of each known: unknown ones that left a trace in the changes got
// its revision, those that left none are gone. foreign is the changes that no operation made, by revision.
type settled struct {
	operations []Operation
	foreign    [][]Change
}

// settle matches operations with the changes, which are ascending by revision and without a gap from 2 on.
//
// An unknown put is found by its value. Unknown deletes of one key are given the unclaimed deletes of that
// key in the order of their calls: nothing bounds them from above, so if any assignment respects real time,
// this one does.
func settle(ops []Operation, changes []Change) (settled, error) {
	byRevision, err := grouped(changes)
	if err != nil {
		return settled{}, err
	}
	byValue := map[string]int64{}
	for _, c := range changes {
		if !c.Delete {
			byValue[c.Value] = c.Revision
		}
	}
	s := settled{}
	claimed := map[int64]bool{}
	var deletes []Operation
	for _, o := range ops {
		switch {
		case o.Outcome == Refused:
			continue
		case o.Outcome == Known:
		case o.Request.Kind == Delete:
			deletes = append(deletes, o)
			continue
		default:
			rev, ok := traceOf(o, byValue)
			if !ok {
				continue
			}
			o.Response = Response{Revision: rev, Succeeded: true}
		}
		if o.writes() {
			claimed[o.Response.Revision] = true
		}
		s.operations = append(s.operations, o)
	}
	s.operations = append(s.operations, assign(deletes, byRevision, claimed)...)
	for _, group := range byRevision {
		if !claimed[group[0].Revision] {
			s.foreign = append(s.foreign, group)
		}
	}
	return s, nil
}

// grouped cuts changes by revision and refuses a gap: the judge must know every revision.
func grouped(changes []Change) ([][]Change, error) {
	var groups [][]Change
	next := int64(2)
	for i := 0; i < len(changes); {
		rev := changes[i].Revision
		if rev != next {
			return nil, fmt.Errorf("history: the changes go on at revision %d, want %d", rev, next)
		}
		n := i
		for n < len(changes) && changes[n].Revision == rev {
			n++
		}
		groups = append(groups, changes[i:n])
		i, next = n, next+1
	}
	return groups, nil
}

func traceOf(o Operation, byValue map[string]int64) (int64, bool) {
	for _, w := range o.Request.Then {
		if rev, ok := byValue[w.Value]; ok && !w.Delete {
			return rev, true
		}
	}
	return 0, false
}

func assign(deletes []Operation, byRevision [][]Change, claimed map[int64]bool) (out []Operation) {
	slices.SortFunc(deletes, func(a, b Operation) int { return cmp.Compare(a.Call, b.Call) })
	for _, group := range byRevision {
		c := group[0]
		if len(group) > 1 || !c.Delete || claimed[c.Revision] {
			continue
		}
		i := slices.IndexFunc(deletes, func(o Operation) bool { return o.Request.Key == c.Key })
		if i < 0 {
			continue
		}
		o := deletes[i]
		deletes = slices.Delete(deletes, i, i+1)
		o.Response = Response{Revision: c.Revision, Deleted: 1}
		claimed[c.Revision] = true
		out = append(out, o)
	}
	return out
}

// writes says whether a settled operation changed the store.
func (o Operation) writes() bool {
	switch o.Request.Kind {
	case Put:
		return true
	case Delete:
		return o.Response.Deleted > 0
	case Txn:
		return o.Response.Succeeded
	}
	return false
}
