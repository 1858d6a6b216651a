//go:build !linux

package procfs

// Evict is nil where files cannot be evicted, so restarts find them cached.
var Evict func(dir string) error
