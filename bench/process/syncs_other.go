//go:build !linux

package process

import "sync/atomic"

func interceptSyncs(*atomic.Int64, <-chan struct{}) error { return ErrCannotDelay }
