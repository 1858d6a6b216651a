package archive

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/replay"
)

func now() replay.Target { return replay.Target{Time: time.Now()} }

func TestIdleClusterIsRestoredToThePresentFromOneRecord(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		for _, idle := range []time.Duration{0, time.Second, 15 * time.Second, 5 * time.Minute} {
			revision := r.put(1)
			time.Sleep(idle)
			target := now()
			r.restores(target, revision)
			if waited := time.Since(target.Time); waited > idlePauseMax+2*tick {
				t.Errorf("after %v, the restore has waited for %v", idle, waited)
			}
			r.restores(replay.Target{Time: time.Now().Add(year)}, revision)
		}
		time.Sleep(tick / 3)
		if records := r.objects(format.IdleDir); len(records) != 1 {
			t.Errorf("records: %q", records)
		}
		must(t, replay.VerifyIdle(t.Context(), r.source, time.Time{}, func(v replay.Verdict, idleUntil time.Time) {
			if time.Since(idleUntil) > idlePauseMax {
				t.Errorf("verify reports %+v", v)
			}
		}))
	})
}

func TestIdleRecordDoesNotCoverAChangeThatIsNotArchived(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		revision := r.write(1)
		idle := now()
		time.Sleep(time.Minute)
		r.store.set(func(_, name string) error {
			if strings.Contains(name, "/log/") {
				return errStore
			}
			return nil
		})
		r.write(1)
		r.refuses(now(), "the archive ends", "still current at")
		r.refuses(replay.Target{Time: time.Now().Add(year)}, "the archive ends")
		r.restores(idle, revision)
	})
}

func TestIdleRecordsAreBoundedInAStoreThatRefusesDeletions(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		r.store.set(func(op, _ string) error {
			if op == "delete" {
				return errStore
			}
			return nil
		})
		time.Sleep(2 * idleRecordsMax * idlePauseMax)
		if n, s := len(r.objects(format.IdleDir)), r.status(); n != idleRecordsMax || s.Failing || s.Problem != "" {
			t.Errorf("%d records, and the status %+v", n, s)
		}
	})
}

// withVoters runs a test on three voters that have archived a change, and passes its revision.
func withVoters(t *testing.T, test func(w *world, revision int64)) {
	inWorld(t, 1, func(w *world) {
		w.valueBytes, w.main = 20, w.newCluster(3, nil)
		for _, m := range w.main.members {
			m.learner = false
		}
		for _, m := range w.main.members {
			m.start()
		}
		w.advance(time.Minute)
		w.main.put(w.valueBytes, false)
		w.advance(time.Minute)
		test(w, w.main.apply.Revision())
	})
}

// wantAt checks the result of a restore. A revision of 0 stands for a refusal.
func (w *world) wantAt(when string, target replay.Target, want int64) {
	w.t.Helper()
	if got, err := w.rebuild(w.source(true), target); got != want {
		w.t.Errorf("%s: got revision %d and %v, want %d", when, got, err, want)
	}
}

func TestOnlyTheStopOfAMajoritySettlesLaterTimes(t *testing.T) {
	withVoters(t, func(w *world, revision int64) {
		m := w.main.members
		m[0].stop()
		m[1].isolated.Store(true)
		m[2].isolated.Store(true)
		w.advance(time.Minute)
		w.wantAt("one has stopped, and two are isolated", now(), 0)
		m[1].stop()
		m[2].kill()
		w.advance(time.Minute)
		w.wantAt("two have stopped", now(), revision)
		_, err := replay.RebuildBeside(w.t.Context(), w.source(true), now(), revision+1, filepath.Join(w.dir, "beside"))
		if _, short := errors.AsType[*replay.ShortError](err); !short {
			w.t.Errorf("a cluster with later changes is running: got %v", err)
		}

		for _, m := range m {
			w.start(m)
		}
		w.advance(10 * time.Second)
		w.bucket.setFaults(storeFaults{errorsIn: 1})
		w.main.put(w.valueBytes, false)
		w.advance(10 * time.Second)
		w.wantAt("the store has failed after a restart", now(), 0)
	})
}

func TestTimeShortlyBeforeTheLeaderDiedIsMet(t *testing.T) {
	for _, idle := range []time.Duration{time.Second, 3 * time.Second, 9 * time.Second} {
		t.Run(fmt.Sprint(idle), func(t *testing.T) {
			withVoters(t, func(w *world, revision int64) {
				w.bucket.setFaults(storeFaults{errorsIn: 1}) // only the survivors know about the idle time
				w.advance(idle + 5*time.Second)
				target := now()
				w.advance(idle)
				leader := w.main.members[w.main.leader.Load()-1]
				for range 3 {
					w.main.put(w.valueBytes, false)
				}
				leader.kill()
				time.Sleep(4 * time.Second)
				leader.start() // and it wins the election
				leader.poll()
				w.bucket.setFaults(storeFaults{})
				w.advance(time.Minute)
				w.wantAt("afterwards", target, revision)
			})
		})
	}
}
