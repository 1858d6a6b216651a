package archive

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// A disk image keeps the identity of its directories, so the copy cannot know that it is one.
func TestIdleOriginalLeavesAHistoryThatADiskImageWritesTo(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.keep, w.valueBytes = 6*time.Minute, 20
		w.main = w.newCluster(1, nil)
		original := w.main.members[0]
		original.start()
		w.main.put(w.valueBytes, false)
		w.advance(time.Minute)
		shared := original.status().History

		w.copy = w.newCluster(1, w.main.log)
		image := w.copy.members[0]
		original.copyTo(image.dir)
		state, err := os.ReadFile(filepath.Join(image.dir, stateFile))
		must(w.t, err)
		state = []byte(strings.ReplaceAll(string(state), directoryID(original.dir), directoryID(image.dir)))
		must(w.t, os.WriteFile(filepath.Join(image.dir, stateFile), state, 0o600))
		image.start()

		w.advance(surveyInterval + 5*time.Second)
		if image.status().History != shared || original.status().History == shared {
			w.t.Fatalf("the image has %+v, and the original %+v", image.status(), original.status())
		}
		w.advance(3 * w.keep)
		w.checkNewest(0)
	})
}
