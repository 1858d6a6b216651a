package archive

import (
	"fmt"
	"os"
	"testing"
	"time"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/replay"
)

// moment writes once, and returns a target that lies between that write and the next, with its revision.
func (r *rig) moment() (replay.Target, int64) {
	revision := r.write(1)
	return replay.Target{Time: time.Now().Add(-time.Second)}, revision
}

func TestTimeThatIsKnownWithinTheToleranceIsMet(t *testing.T) {
	for _, step := range []time.Duration{1500 * time.Millisecond, -1500 * time.Millisecond} {
		withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
			time.Sleep(settleAfter)
			r.write(1)
			r.clockError.Store(int64(step))
			const pause = 250 * time.Millisecond
			var target replay.Target
			var want int64
			for i := range 40 {
				revision := r.put(10)
				time.Sleep(pause)
				if i == 20 {
					target, want = replay.Target{Time: time.Now().Add(-pause / 2)}, revision
				}
			}
			if got, err := r.rebuild(target); err != nil || got > want || got < want-int64(timeTolerance/pause) {
				t.Errorf("step of %v: got revision %d and %v; the cluster had %d", step, got, err, want)
			}
		})
	}
}

func TestClockThatStartsBehindTheArchiveDatesNothing(t *testing.T) {
	var k clock
	k.read(start, time.Unix(0, 0))
	if s := k.stamp(start, start).after(start); !s.time.Equal(start) || !s.latest.Equal(format.Never) {
		t.Errorf("stamp %+v", s)
	}
}

func TestOnlyTheTimesOfALostSegmentAreRefused(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		early, revisionEarly := r.moment()
		r.write(1)
		lost, _ := r.moment()
		r.write(1)
		late, revisionLate := r.moment()
		must(t, os.Remove(r.objects(format.LogDir)[2]))
		r.write(65) // the entries from there on are uploaded again, as one group
		r.sound(1)
		r.restores(early, revisionEarly)
		r.refuses(lost, "not exact")
		r.restores(late, revisionLate)
	})
}

func TestLearnerThatCatchesUpDoesNotMisdateChanges(t *testing.T) {
	for _, alone := range []bool{false, true} {
		inWorld(t, 1, func(w *world) {
			w.valueBytes, w.main = 20, w.newCluster(2, nil)
			voter, learner := w.main.members[0], w.main.members[1]
			learner.learner = true
			voter.start()
			learner.start()
			w.advance(time.Minute)
			learner.isolated.Store(true)
			if alone { // only the learner reaches the store
				voter.cancel()
			}
			for range 4 {
				w.advance(10 * time.Second)
				w.main.put(w.valueBytes, false)
			}
			target := replay.Target{Time: time.Now().Add(-15 * time.Second)}
			learner.isolated.Store(false)
			learner.catchUp()
			w.advance(time.Minute)
			got, err := w.rebuild(w.source(true), target)
			if want := w.main.at(target.Time).revision; alone != (err != nil) || err == nil && got != want {
				w.t.Errorf("alone %t: got revision %d and %v; the cluster had %d", alone, got, err, want)
			}
		})
	}
}

func TestTimeAfterTheEndIsRefused(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		revision := r.write(1)
		r.restores(replay.Target{Time: r.sound(1)[0].Last.Time}, revision)
		r.store.set(failAll)
		late, _ := r.moment()
		r.refuses(late, "the archive ends 3.0", fmt.Sprintf("revision %d ", revision), "leave out --to-time")
	})
}

func TestChangesHaveTheirTimesAndPreviousValues(t *testing.T) {
	withRig(t, Options{Keep: 20 * time.Second}, nil, func(t *testing.T, r *rig) {
		r.write(6) // and a second base
		since, first := r.moment()
		r.write(2)
		until, last := r.moment()
		r.write(2)
		for _, w := range []replay.Window{{Since: since.Time, Until: until.Time}, {FromRevision: first + 1, ToRevision: last}} {
			next := first + 1
			_, err := r.source.Changes(t.Context(), w, func(c replay.Change) bool {
				if c.Event.GetKv().GetModRevision() != next || c.Event.GetPrevKv().GetModRevision() != next-1 ||
					!c.Exact || c.Time.Before(since.Time) {
					t.Errorf("got %+v, want revision %d", c, next)
				}
				next++
				return true
			})
			if err != nil || next != last+1 {
				t.Errorf("%+v ends before revision %d with %v", w, next, err)
			}
		}
	})
}
