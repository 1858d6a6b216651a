//go:build !linux

package trial

import "errors"

func mount(string) error       { return errors.ErrUnsupported }
func unmount(string) error     { return errors.ErrUnsupported }
func fill(string, int64) error { return errors.ErrUnsupported }
func unfill(string) error      { return errors.ErrUnsupported }
