//go:build !linux

package machine

import "context"

// RunIsolated returns false, because only Linux has mount namespaces.
func RunIsolated(context.Context) (status int, ok bool) { return 0, false }
