package watch

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"
	"weak"
)

func TestEndedWatchersAreReleased(t *testing.T) {
	const watchers = 100
	for _, c := range []struct{ name, setup, create, end string }{
		{"future, cancelled", "", "key=a start=1000", "cancel s %d"},
		{"future, stream closed", "", "key=a start=1000", ""},
		{"behind a full stream, cancelled", "create s key=a id=1000; fill a 5", "key=a start=2", "cancel s %d"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := &script{t: t, store: newModel(), streams: map[string]*Stream{}, now: time.Unix(1000, 0)}
			run := func(commands string) {
				for command := range strings.SplitSeq(commands, ";") {
					if args := strings.Fields(command); len(args) > 0 {
						s.do(args)
					}
				}
			}
			run("stage; open s messages=1")
			st := s.streams["s"]
			st.answers = make(chan struct{}, 3*watchers) // the client takes no response
			run(c.setup)
			var ended []weak.Pointer[watcher]
			for id := int64(1); id <= watchers; id++ {
				run(fmt.Sprintf("create s id=%d %s", id, c.create))
				ended = append(ended, weak.Make(st.watchers[id]))
				if c.end != "" {
					run(fmt.Sprintf(c.end, id))
				}
			}
			if c.end == "" {
				run("close s")
			}
			st.out.close() // queued responses point into their watchers
			runtime.GC()
			retained := 0
			for _, w := range ended {
				if w.Value() != nil {
					retained++
				}
			}
			if retained > 2 {
				t.Errorf("%d of %d ended watchers are still in memory", retained, watchers)
			}
			runtime.KeepAlive(s)
		})
	}
}
