//go:build !linux

package machine

import "errors"

func mount(string) error   { return errors.ErrUnsupported }
func unmount(string) error { return errors.ErrUnsupported }

// Fill needs Linux.
func Fill(string, int64) error { return errors.ErrUnsupported }

// Unfill needs Linux.
func Unfill(string) error { return errors.ErrUnsupported }
