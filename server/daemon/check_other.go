//go:build !linux

package daemon

func holdsNoFiles(string) bool { return false }
