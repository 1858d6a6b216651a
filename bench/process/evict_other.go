//go:build !linux

package process

// Evict is nil where files cannot be evicted, so restarts find them cached.
var Evict func(dir string) error
