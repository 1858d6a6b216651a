// Package ordered puts google/btree behind an interface, to keep builds short.
//
// The compiler builds all methods of a generic type again in every package that can reach it, even through private
// fields. Most of the program can reach apply's tables, but the compiler does not look behind an interface.
package ordered

import "github.com/google/btree"

// Tree is a *btree.BTreeG[T].
type Tree[T any] interface {
	Len() int
	Has(key T) bool
	Get(key T) (T, bool)
	ReplaceOrInsert(item T) (T, bool)
	Delete(key T) (T, bool)
	Ascend(fn btree.ItemIteratorG[T])
	AscendGreaterOrEqual(from T, fn btree.ItemIteratorG[T])
}

// Clone returns a copy-on-write clone that shares t's free list. It is no method, because its result's type would
// expose the tree again.
func Clone[T any](t Tree[T]) Tree[T] { return t.(*btree.BTreeG[T]).Clone() }
