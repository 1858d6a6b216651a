//go:build !linux

package rows

// politely needs priorities of threads.
func politely() {}
