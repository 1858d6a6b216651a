package backend

import (
	"bytes"

	bolt "go.etcd.io/bbolt"

	"sluice/stages/apply/backend/internal/boltfile"
)

// How bbolt splits a node into leaves. Only the size of a copy depends on these numbers, not its contents.
const (
	leafHeaderBytes  = 16
	leafElementBytes = 16
	leafKeysMin      = 2
	lastLeafKeysMin  = 3
)

// placeholders are the next keys to be copied. They fill the last leaf of a copy between two portions.
//
// To append, bbolt rewrites the last leaf and frees its pages. With large values that leaf has megabytes, and later
// leaves fit the hole badly, so each commit would waste space. A portion therefore ends where a leaf ends, and adds a
// small leaf of placeholders, which the next portion deletes first. Each value is then written once, and the leaves
// are those that a single transaction would produce.
type placeholders [][]byte

// placeholdersAt returns the placeholders for a portion that ends before the key next. It returns nil if the rest of
// the bucket is too small for a leaf of its own, or is unreadable. The portion then continues, and meets any error.
func placeholdersAt(from boltfile.Bucket, next []byte) placeholders {
	var keys placeholders
	size := 0
	for cursor := from.Seek(next); cursor.Key != nil; cursor.Next() {
		if len(keys) < lastLeafKeysMin {
			keys = append(keys, bytes.Clone(cursor.Key))
		}
		size += leafElementBytes + len(cursor.Key) + len(cursor.Value)
		if len(keys) == lastLeafKeysMin && size >= newPageBytes {
			return keys
		}
	}
	return nil
}

func (p placeholders) put(to *bolt.Bucket) error {
	value := make([]byte, newPageBytes) // keeps the first key out of the previous leaf
	for _, key := range p {
		if err := to.Put(key, value); err != nil {
			return err
		}
		value = value[:0]
	}
	return nil
}

func (p placeholders) delete(to *bolt.Bucket) error {
	for _, key := range p {
		if err := to.Delete(key); err != nil {
			return err
		}
	}
	return nil
}

// leafFill predicts where bbolt splits appended records into leaves.
type leafFill struct{ keys, bytes int }

// add counts a record, and reports whether bbolt splits before it.
func (l *leafFill) add(key, value []byte) (startsLeaf bool) {
	size := leafElementBytes + len(key) + len(value)
	startsLeaf = l.keys >= leafKeysMin && float64(leafHeaderBytes+l.bytes+size) > copyFill*float64(newPageBytes)
	if startsLeaf {
		*l = leafFill{}
	}
	l.keys++
	l.bytes += size
	return startsLeaf
}
