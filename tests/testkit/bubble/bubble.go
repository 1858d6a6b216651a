// Package bubble runs tests in virtual time, as testing/synctest does, in a way that the race detector survives.
//
// Go 1.26 fires all timers of a bubble under one context of the race detector, and a timer that is due when it is
// set or looked at is fired by the thread that does so. Two threads that do it at once wreck that context: the
// process ends with "ThreadSanitizer: CHECK failed" or a SIGSEGV (golang/go#78156). So under the race detector
// bubbles run on one processor. It finds races by the order that synchronisation gives, not by collisions, and
// finds them there too.
package bubble

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// open counts the bubbles of parallel tests, which share the process's processors.
var open struct {
	sync.Mutex
	bubbles    int
	processors int // before the first of them began
}

// Test is synctest.Test.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if Raced {
		enter()
		defer leave()
	}
	synctest.Test(t, f)
}

func enter() {
	open.Lock()
	defer open.Unlock()
	if open.bubbles++; open.bubbles == 1 {
		open.processors = runtime.GOMAXPROCS(1)
	}
}

func leave() {
	open.Lock()
	defer open.Unlock()
	if open.bubbles--; open.bubbles == 0 {
		runtime.GOMAXPROCS(open.processors)
	}
}
