//go:build race

package bubble

// Raced says that the race detector is on.
const Raced = true
