//go:build !linux

package process

func interceptSyncs(func(string), <-chan struct{}) error { return ErrCannotDelay }
