//go:build !linux

package workload

// politely needs priorities of threads.
func politely() {}
