//go:build !linux

package backend

import "os"

// willNeed and leaveOut only advise the kernel, and not all kernels understand the same.
func willNeed(_ *os.File, _, _ int64) {}

func leaveOut(_, _ uintptr) {}

func inPageCache([]byte) bool { return true }

func mapPages([]byte) {}

func populate([]byte, func(int64)) bool { return false }

func adviseRandom([]byte) {}
