//go:build !linux

package space

import "errors"

func stat(string) (device uint64, free int64, err error) { return 0, 0, errors.ErrUnsupported }
