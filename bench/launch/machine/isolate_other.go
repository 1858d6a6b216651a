//go:build !linux

package main

import "context"

// runIsolated returns false, because only Linux has mount namespaces.
func runIsolated(context.Context) (status int, ok bool) { return 0, false }
