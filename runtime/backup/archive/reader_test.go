package archive

import (
	"testing"
	"time"
)

// An open segment keeps its disk space after it has been purged.
func TestUnusedReaderClosesItsSegment(t *testing.T) {
	for _, hung := range []bool{false, true} {
		withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
			release := make(chan struct{})
			defer close(release)
			if hung {
				r.store.set(func(string, string) error { <-release; return nil })
			}
			r.put(1)
			time.Sleep(2 * tick)
			if n := r.openReaders.Load(); n != 1 {
				t.Errorf("store hung %t: %d open readers between two uploads, want 1", hung, n)
			}
			time.Sleep(time.Minute)
			if n := r.openReaders.Load(); n != 0 {
				t.Errorf("store hung %t: %d open readers after a minute without a read", hung, n)
			}
		})
	}
}
