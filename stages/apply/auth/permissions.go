package auth

import (
	"slices"
	"sync"

	"go.etcd.io/etcd/pkg/v3/adt"
)

// rolesUnmergedMax is the most roles that a check looks up one by one. The ranges of a user with more are merged once
// per Table. Merging for every user would copy a large role for each user who holds it.
const rolesUnmergedMax = 8

// permissionCache holds what has been derived from one Table, for each user and kind of access.
type permissionCache struct {
	mu     sync.Mutex // guards the maps, which apply and RPC handlers fill on demand; stored values are immutable
	trees  map[cacheKey]adt.IntervalTree
	merged map[cacheKey]mergedRoles
}

type cacheKey struct {
	user   string
	access access
}

// mergedRoles is the union of a user's roles for one kind of access.
type mergedRoles struct {
	ranges     []interval
	root       bool
	degenerate bool // some permission has a degenerate interval
}

// permits reports whether u has access a to all of [key, end).
func (t *Table) permits(u *user, a access, key, end []byte) bool {
	sets, root, degenerate := t.rangesOf(u, a, make([][]interval, 0, rolesUnmergedMax))
	if root {
		return true
	}
	want := intervalOf(key, end)
	if degenerate || want.degenerate() {
		return t.treePermits(u, a, key, end)
	}
	return covered(sets, want)
}

// rangesOf appends to sets the ranges to which u has access a. They are irrelevant if u has the root role.
func (t *Table) rangesOf(u *user, a access, sets [][]interval) (_ [][]interval, root, degenerate bool) {
	if len(u.roles) > rolesUnmergedMax {
		m := t.mergedRoles(u, a)
		return append(sets, m.ranges), m.root, m.degenerate
	}
	if u.isRoot() {
		return sets, true, false
	}
	sets, degenerate = t.appendRoleRanges(sets, u, a)
	return sets, false, degenerate
}

// appendRoleRanges appends the ranges of each of u's roles to sets.
func (t *Table) appendRoleRanges(sets [][]interval, u *user, a access) (_ [][]interval, degenerate bool) {
	for _, name := range u.roles {
		if r, ok := t.role(name); ok {
			sets = append(sets, r.merged(a))
			degenerate = degenerate || r.degenerate
		}
	}
	return sets, degenerate
}

func (t *Table) mergedRoles(u *user, a access) mergedRoles {
	cache, key := t.cache, cacheKey{u.name, a}
	cache.mu.Lock()
	defer cache.mu.Unlock()
	m, ok := cache.merged[key]
	if !ok {
		sets, degenerate := t.appendRoleRanges(nil, u, a)
		ranges := slices.Clone(merge(slices.Concat(sets...))) // the union can be much smaller than its input
		m = mergedRoles{ranges: ranges, root: u.isRoot(), degenerate: degenerate}
		if cache.merged == nil {
			cache.merged = map[cacheKey]mergedRoles{}
		}
		cache.merged[key] = m
	}
	return m
}
