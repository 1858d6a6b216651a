package history

import "slices"

// Renumber makes the history of some keys look like that of a whole store, as Linearizable needs it. changes must have
// every change of those keys, in order. A revision that changed only other keys becomes the preceding one of these.
func Renumber(ops []Operation, changes []Change) ([]Operation, []Change) {
	var revisions []int64
	for _, c := range changes {
		revisions = append(revisions, c.Revision)
	}
	revisions = slices.Compact(revisions)
	renumber := func(fields ...*int64) {
		for _, revision := range fields {
			if *revision != 0 {
				upTo, _ := slices.BinarySearch(revisions, *revision+1)
				*revision = int64(1 + upTo)
			}
		}
	}
	ops, changes = slices.Clone(ops), slices.Clone(changes)
	for i := range ops {
		o := &ops[i]
		renumber(&o.Request.Mod, &o.Response.Revision)
		o.Response.KVs = slices.Clone(o.Response.KVs)
		for j := range o.Response.KVs {
			renumber(&o.Response.KVs[j].Create, &o.Response.KVs[j].Mod)
		}
	}
	for i := range changes {
		renumber(&changes[i].Revision, &changes[i].Create)
	}
	return ops, changes
}
