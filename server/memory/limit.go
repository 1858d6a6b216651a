// Package memory divides a member's memory limit among its caches, queues and buffers, and reports their use.
//
// It changes no process-wide state. Package daemon applies a Plan to the member, and package cli to the Go runtime.
package memory

import (
	"errors"
	"math"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"sluice/internal/cgroup"
)

// Setting is the name of the setting that gives the limit.
const Setting = "memory-limit"

// LimitMin is the smallest limit within which a member works.
const LimitMin = 64 << 20

// Limit is the memory that a member may use. The zero value is no limit.
type Limit struct {
	Bytes  int64  // sizes the caches, queues and buffers
	Source string // of Bytes: "memory-limit", "cgroup" or "GOMEMLIMIT"
	// Hard is the use at which the process may be killed or throttled, or 0. It justifies refusing requests, which the
	// soft GOMEMLIMIT does not.
	Hard int64
}

// Given returns the limit for a value of the setting. Zero and negative values are no limit.
func Given(bytes int64) Limit {
	if bytes <= 0 {
		return Limit{}
	}
	return Limit{Bytes: bytes, Source: Setting, Hard: bytes}
}

// Choose returns a process's limit for a value of the setting. A size cannot exceed what the kernel grants.
func Choose(setting int64, detected Limit) Limit {
	switch {
	case setting == 0:
		return detected
	case detected.Hard > 0 && setting > detected.Hard:
		return Limit{Bytes: detected.Hard, Source: "cgroup", Hard: detected.Hard}
	}
	return Given(setting)
}

// Detect returns the smaller of this process's cgroup limit and GOMEMLIMIT. An error means that the cgroup could not
// be read; the result then still reflects GOMEMLIMIT.
func Detect() (Limit, error) { return detect(cgroup.MemoryLimit, debug.SetMemoryLimit(-1)) }

func detect(cgroup func() (uint64, error), goLimit int64) (l Limit, err error) {
	switch n, failure := cgroup(); {
	case failure == nil && n > 0 && n < math.MaxInt64:
		l = Limit{Bytes: int64(n), Source: "cgroup", Hard: int64(n)}
	case errors.Is(failure, memlimit.ErrNoLimit), errors.Is(failure, memlimit.ErrNoCgroup),
		errors.Is(failure, memlimit.ErrCgroupsNotSupported):
	default:
		err = failure
	}
	if goLimit < math.MaxInt64 && (l.Bytes == 0 || goLimit < l.Bytes) {
		l.Bytes, l.Source = max(goLimit, 1), "GOMEMLIMIT"
	}
	return l, err
}
