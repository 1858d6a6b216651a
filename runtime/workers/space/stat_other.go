//go:build !linux

package space

import "errors"

func stat(string) (device uint64, free int64, err error) { return 0, 0, errors.ErrUnsupported }

func inodes(string) (total, free uint64) { return 0, 0 }
