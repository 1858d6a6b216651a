//go:build integration || long

package archive

import (
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit/need"
)

// wantAt restores the state at a time.
func (w *world) wantAt(at time.Time, want int64) {
	w.Helper()
	d := &process.Daemon{Name: "m1", Peer: "http://127.0.0.1:1", Dir: w.TempDir()} // it is never started
	if got := w.restore(d, "--to-time="+at.Format(time.RFC3339Nano)); got != want {
		w.Errorf("restored revision %d, want %d", got, want)
	}
}

func TestQuietClusterRestoresToATimeAfterItsLastWrite(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " members"), func(t *testing.T) {
			w := newWorld(t)
			w.start(size, w.encrypt())
			revision := w.put("first")
			if size > 1 { // the uploader dates a change when it applies it, which can be after a peer has responded
				w.awaitArchived(revision)
			}
			w.wantAt(time.Now(), revision)
			w.wantAt(time.Now().Add(time.Hour), revision)
			w.check(errOf(w.sluice("archive", "verify", archiveURL, "--max-age=1h")))

			for _, d := range w.cluster.Members {
				w.check(d.Stop())
			}
			w.wantAt(time.Now(), revision)

			w.check(w.cluster.Start(w.Context()))
			revision = w.put("second")
			var stops sync.WaitGroup
			for _, d := range w.cluster.Members {
				stops.Go(func() {
					if err := d.Stop(); err != nil {
						t.Error(err)
					}
				})
			}
			stops.Wait()
			w.wantAt(time.Now(), revision)

			for _, release := range need.Releases(t)[2:] { // those with an archive
				verify := exec.CommandContext(w.bounded(), release,
					"archive", "verify", archiveURL, "--archive-endpoint="+w.s3.Endpoint, w.identity[0])
				verify.Env = append(os.Environ(), w.s3.Env()...)
				if out, err := verify.CombinedOutput(); err != nil {
					t.Errorf("%s cannot verify the archive: %v\n%s", release, err, out)
				}
			}
		})
	}
}

func TestArchiveOfTheFirstFormatGivesItsNewestStateForALaterTime(t *testing.T) {
	w := newWorld(t)
	w.cluster = w.newCluster(need.Releases(t)[2:3],
		"--archive-url="+archiveURL, "--archive-endpoint="+w.s3.Endpoint)
	w.check(w.cluster.Start(w.Context()))
	revision := w.put("key")
	w.awaitArchived(revision)
	w.wantAt(time.Now(), revision)
}
