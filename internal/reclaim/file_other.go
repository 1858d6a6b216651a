//go:build !linux

package reclaim

import "os"

// Other systems cannot tell whether a file has another reader, so files are freed at once.

func suitable(string, int64) bool { return false }

func lastReference(*os.File) bool { return false }
