// Package clientapi has the facts about etcd's client API on which several layers must agree.
package clientapi

import "time"

// RequestTimeout bounds a request that has no nearer deadline (contract/client-api.md section 2.2).
func RequestTimeout(election time.Duration) time.Duration { return 5*time.Second + 2*election }

// IsWrite reports whether a method, named without its service, counts towards the latency of writes.
func IsWrite(method string) bool {
	switch method {
	case "Put", "DeleteRange", "Txn", "LeaseGrant", "LeaseRevoke":
		return true
	}
	return false
}
