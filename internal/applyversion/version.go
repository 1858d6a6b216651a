// Package applyversion identifies the effect of log entries on the store.
package applyversion

// Current must change whenever an entry's effect does. Members with different versions cannot outvote each other, and
// an archive is replayed only with the version that wrote it.
const Current = 1
