package auth

import (
	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/pkg/v3/adt"
)

// access is the kind of permission that a request needs.
type access uint8

const (
	readAccess access = iota
	writeAccess
)

func (a access) grantedBy(p *authpb.Permission) bool {
	if a == readAccess {
		return grantsRead(p)
	}
	return grantsWrite(p)
}

// merged returns the disjoint intervals on which r grants a.
func (r *role) merged(a access) []interval {
	if a == readAccess {
		return r.read
	}
	return r.write
}

// degenerate reports whether i is empty, is inverted or starts at the empty key, which etcd sorts after all keys.
func (i interval) degenerate() bool { return len(i.begin) == 0 || i.empty() }

// treePermits decides a permission check that involves a degenerate interval, in the request or in a permission
// stored by an old etcd release.
//
// For such intervals etcd's result depends on the shape of its interval tree. The result decides whether a
// transaction writes, so it must be the same on every member. This function therefore uses the same tree library
// and the same insertion order: by role name, then in stored order, without merging.
func (t *Table) treePermits(u *user, a access, key, rangeEnd []byte) bool {
	tree, want := t.tree(u, a), treeInterval(key, rangeEnd)
	if len(rangeEnd) == 0 {
		return tree.Intersects(want)
	}
	return tree.Contains(want)
}

func (t *Table) tree(u *user, a access) adt.IntervalTree {
	cache, key := t.cache, cacheKey{u.name, a}
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if tree, ok := cache.trees[key]; ok {
		return tree
	}
	tree := adt.NewIntervalTree()
	for _, name := range u.roles {
		r, ok := t.role(name)
		if !ok {
			continue
		}
		for _, p := range r.perms {
			if a.grantedBy(p) {
				tree.Insert(treeInterval(p.Key, p.RangeEnd), nil)
			}
		}
	}
	if cache.trees == nil {
		cache.trees = map[cacheKey]adt.IntervalTree{}
	}
	cache.trees[key] = tree
	return tree
}

func treeInterval(key, rangeEnd []byte) adt.Interval {
	i := intervalOf(key, rangeEnd)
	return adt.NewBytesAffineInterval(i.begin, i.end)
}
