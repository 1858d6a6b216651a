package watch

import (
	"strings"
	"testing"
)

func TestRevisionReadsAreBoundedAndNeverWait(t *testing.T) {
	s := &script{t: t, store: newModel(), streams: map[string]*Stream{}}
	do := func(lines ...string) {
		for _, line := range lines {
			s.do(strings.Fields(line))
		}
	}
	do("stage", "open S outlet", "put x 1")
	for range cacheWatchersMax + 1 {
		do("create S key=p/ end=p0 notify", "take S")
	}
	st := s.streams["S"]
	for s.stage.cfg.Self.TrySend(drainedMsg{st}) == nil {
	}
	do("read S p") // the mailbox is full
	for range 100 {
		st.outlet.NoteRead(0, []byte("p"), 2)
	}
	if messages := s.receive(); messages != 1 || st.out.n != cacheWatchersMax {
		t.Errorf("%d messages and %d notifications, want 1 and %d", messages, st.out.n, cacheWatchersMax)
	}
	do("close S")
	for key := range st.outlet.caches.Range {
		t.Errorf("the cache %v outlives its watchers", key)
	}
}
