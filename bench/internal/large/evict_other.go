//go:build !linux

package large

// evictFromPageCache is nil where files cannot be evicted, so restarts find them cached.
var evictFromPageCache func(dir string) error
