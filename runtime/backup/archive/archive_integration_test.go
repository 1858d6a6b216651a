//go:build integration || long

package archive

import (
	"fmt"
	"testing"
	"time"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/replay"
)

func TestLargeBaseAndBacklogAreSplit(t *testing.T) {
	withRig(t, Options{}, func(r *rig) { r.put(2 * objectBytes) }, func(t *testing.T, r *rig) {
		for range 12 {
			r.put(groupBytesMax)
		}
		time.Sleep(time.Second)
		r.sound(1)
		for _, dir := range []string{format.PartDir, format.LogDir} {
			if n := len(r.objects(dir)); n < 3 {
				t.Errorf("%d objects in %s", n, dir)
			}
		}
	})
}

func TestPruningKeepsEveryPointWithinKeep(t *testing.T) {
	const keep = 20 * time.Second
	withRig(t, Options{Keep: keep}, nil, func(t *testing.T, r *rig) {
		revisions := map[time.Time]int64{}
		for range 40 {
			revision := r.write(1)
			revisions[time.Now().Add(-time.Second)] = revision
		}
		for at, revision := range revisions {
			if time.Since(at) <= keep && revision < r.Revision() {
				r.restores(replay.Target{Time: at}, revision)
			}
		}
		got := r.sound(1)[0]
		if time.Since(got.First.Time) > 2*keep || len(r.objects(format.PartDir)) != 3*got.Bases ||
			int64(len(r.objects(format.LogDir))) > got.Last.Revision-got.First.Revision {
			t.Errorf("too much is kept: %+v", got)
		}
		r.refuses(replay.Target{Revision: 2}, "begins later")
		r.refuses(replay.Target{Revision: 1000}, fmt.Sprintf("last restorable point is revision %d ", r.Revision()))

		time.Sleep(pruneInterval + time.Minute)
		if got := r.sound(1)[0]; got.Bases != 1 {
			t.Errorf("an idle archive keeps %d bases", got.Bases)
		}
	})
}
