//go:build !linux

package cli

import "errors"

func replaceDescriptor(_, _ int) error { return errors.ErrUnsupported }
