package archive

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/replay"
	"sluice/runtime/dbcheck"
	"sluice/stages/wire"
)

// The properties of the archive:
//
//  1. No intact object that a point within the retention needs is deleted.
//  2. A restore equals the model at its target, or fails and names a point that it can give.
//  3. After healthyPeriod of a healthy status, the newest state can be restored, less the lag.
//  4. The archive becomes healthy within recoveryMax after the faults, and uploads a bounded number of bases.
//  5. An archive that was encrypted gets no plain object unless the operator asks for that.
//  6. Without a loss, all revisions within the retention and all times away from a fault are met. Old bases go.
const (
	healthyPeriod = 4 * time.Minute
	recoveryMax   = 15 * time.Minute
	timeTolerance = 2 * time.Second
)

// claims is what the checks know of a run.
type claims struct {
	began         time.Time
	disruptions   int // events that may cost a base
	healthySince  time.Time
	damaged       int64 // the revision that is wrong in the database; 0 if none is
	steadyErrors  []steadyError
	faults        []span
	lossy         bool    // objects or log may have been lost
	stopped       []int64 // the revisions at which members have stopped in order
	clockWasWrong bool

	// Guarded by the bucket's mutex.
	bases       int
	encryptedAt time.Time // since when only encrypted bases were stored
}

// steadyError is an error that a clock has had since its member started, or has for good. Nobody can know it.
type steadyError struct {
	span
	offset time.Duration
}

func (w *world) steady(offset, lasts time.Duration) {
	w.steadyErrors = append(w.steadyErrors, steadyError{span{time.Now(), time.Now().Add(lasts)}, offset})
}

// trueTimes returns the times whose state may be given for target. An error counts only while it lasts.
func (w *world) trueTimes(target time.Time) (from, to time.Time) {
	times := []time.Time{target}
	for _, e := range w.steadyErrors {
		meant := target.Add(-e.offset)
		if e.offset > 0 && target.After(e.from) {
			times = append(times, slices.MaxFunc([]time.Time{meant, e.from}, time.Time.Compare))
		} else if e.offset < 0 && target.Before(e.to) {
			times = append(times, slices.MinFunc([]time.Time{meant, e.to}, time.Time.Compare))
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times[0].Add(-timeTolerance), times[len(times)-1].Add(timeTolerance)
}

// link returns the path of a starting member to the bucket, which checks properties 1 and 5.
func (w *world) link(m *simMember) *link {
	c, started, recipients := m.cluster, time.Now(), m.recipients
	isMain := c == w.main
	own := func(name string) (history string) {
		history, _, _ = strings.Cut(name, "/")
		if slices.Contains(c.foreign, history) {
			w.t.Errorf("property 1: a copy of the cluster has changed %s", name)
		}
		return history
	}
	l := &link{bucket: w.bucket}
	l.onPut = func(name string, data []byte) {
		own(name)
		if !isMain || len(data) == 0 {
			return
		}
		encrypted := data[len("SLUICEAR")+1] == 1
		if !encrypted && recipients == "" && !w.encryptedAt.IsZero() && w.encryptedAt.Before(started) {
			w.t.Errorf("property 5: %s is not encrypted", name)
		}
		if recipients == format.Plain {
			w.encryptedAt = time.Time{}
		} else if encrypted && w.encryptedAt.IsZero() && strings.Contains(name, "/base/") {
			w.encryptedAt = time.Now()
		}
		if strings.HasSuffix(name, "-000001") {
			w.bases++
		}
	}
	l.onDelete = func(name string, remove func()) {
		if strings.Contains(name, "/idle/") {
			own(name)
			remove()
			return
		}
		history, first := own(name), c.at(time.Now().Add(-w.keep)).entry.GetIndex()
		before := len(w.bucket.restorable(history, first))
		remove()
		if len(w.bucket.restorable(history, first)) < before {
			w.t.Errorf("property 1: deleted %s, which the entries from %d on need", name, first)
		}
		w.tally.deleted.Add(1)
	}
	return l
}

// source reads the main cluster's history with the given keys.
func (w *world) source(sound bool, recipients ...string) replay.Source {
	s := replay.Over(&link{bucket: w.bucket, sound: sound})
	for _, m := range w.main.members {
		s.History = max(s.History, m.stage.cfg.Board.Local().Archive.History)
	}
	identities := ""
	for _, key := range w.keys {
		if len(recipients) == 0 || slices.Contains(recipients, key.Recipient().String()) {
			identities += key.String() + "\n"
		}
	}
	if identities != "" {
		s.IdentityFile = filepath.Join(w.dir, "identities")
		must(w.t, os.WriteFile(s.IdentityFile, []byte(identities), 0o600))
	}
	return s
}

// rebuild restores a target, and checks that the result is a state of the model.
func (w *world) rebuild(s replay.Source, target replay.Target) (revision int64, err error) {
	file := filepath.Join(w.dir, "restored")
	result, err := s.Rebuild(w.t.Context(), target, file)
	if err != nil {
		return 0, err
	}
	got := map[string]string{}
	all := wire.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}
	revision, err = dbcheck.Keys(w.t.Context(), file, all, func(kv *mvccpb.KeyValue) bool {
		got[string(kv.Key)] = string(kv.Value)
		return true
	})
	must(w.t, errors.Join(err, os.Remove(file)))
	// A base can hold the damage. checkDamageIsFound covers that.
	sound := w.damaged == 0 || revision < w.damaged || s.BaseBefore != 0
	if revision != result.Revision || sound && !maps.Equal(got, w.main.state(revision)) {
		w.t.Fatalf("property 2: %+v gives revision %d, which differs from the model", target, revision)
	}
	return revision, nil
}

// checkTargets checks property 2 for n random revisions and times.
func (w *world) checkTargets(n int) {
	for range n {
		s := w.source(w.random.IntN(3) > 0)
		near := w.main.log[len(w.main.log)-1-w.random.IntN(min(len(w.main.log), pick(w.random, 8, 1000)))]
		target := replay.Target{Revision: near.revision}
		if kind := w.random.IntN(5); kind == 0 { // as a drill does
			target = replay.Target{Time: time.Now().Add(-pick(w.random, 0, 15*time.Second))}
		} else if kind > 1 {
			target = replay.Target{Time: near.at.Add(pick(w.random, -3*time.Second, time.Second/2, 3*time.Second))}
		}
		if err := w.checkTarget(s, target); err != nil {
			w.checkRefusal(target, err)
			w.checkNamedPoint(err)
		}
	}
}

// checkTarget checks the result of a restore, or returns its refusal.
func (w *world) checkTarget(s replay.Source, target replay.Target) error {
	assumed := false
	s.Progress = func(step string, _, _ int64) { assumed = assumed || strings.HasPrefix(step, "The cluster stopped") }
	oldest, newest := target.Revision, target.Revision
	if target.Revision == 0 {
		from, to := w.trueTimes(target.Time)
		oldest, newest = w.main.at(from).revision, w.main.at(to).revision
	}
	revision, err := w.rebuild(s, target)
	switch {
	case err != nil:
	case assumed && slices.Contains(w.stopped, revision) && revision <= newest:
		w.tally.assumed.Add(1)
	case revision < oldest || revision > newest:
		w.t.Fatalf("property 2: %+v gives revision %d, want %d to %d", target, revision, oldest, newest)
	case target.Revision == 0:
		w.tally.met.Add(1)
	}
	return err
}

func (w *world) checkRefusal(target replay.Target, err error) {
	text := err.Error()
	has := func(part string) bool { return strings.Contains(text, part) }
	if !slices.ContainsFunc([]string{"revision ", "no restorable point", "has no history", "holds no archive"}, has) &&
		!errors.Is(err, errStore) && !has("deadline exceeded") {
		w.t.Fatalf("property 2: the error for %+v names no point: %v", target, err)
	}
	if target.Revision == 0 && !has("begins later") && !has("archive ends") {
		w.tally.refused.Add(1)
	}
}

// healthy reports whether sluice status would have no finding for the archive. It returns the lag too.
func (w *world) healthy() (lag time.Duration, ok bool) {
	for _, m := range w.main.members {
		if !m.reachable() {
			return 0, false
		}
		s := m.status()
		lag = max(lag, s.Lag)
		if lag > time.Minute || s.Failing || s.Problem != "" {
			return 0, false
		}
	}
	return lag, true
}

// checkHealth checks property 3.
func (w *world) checkHealth() {
	lag, ok := w.healthy()
	switch {
	case !ok:
		w.healthySince = time.Time{}
	case w.healthySince.IsZero():
		w.healthySince = time.Now()
	case time.Since(w.healthySince) >= healthyPeriod && w.ticks%200 == 0:
		w.checkNewest(lag)
	}
}

func (w *world) checkNewest(lag time.Duration) {
	want := w.main.at(time.Now().Add(-lag - timeTolerance)).revision
	source := w.source(true, w.main.members[0].recipients)
	revision, err := w.rebuild(source, replay.Target{})
	if err != nil { // a restore refuses a torn upload that awaits its retry, but the lag covers its entries
		w.checkRefusal(replay.Target{Revision: want}, err)
		if w.bucket.isTorn(err.Error()) {
			revision, err = w.rebuild(source, replay.Target{Revision: want})
		}
	}
	if err != nil || revision < want {
		w.t.Fatalf("property 3: healthy for %v, but a restore gives revision %d and %v, want %d",
			time.Since(w.healthySince), revision, err, want)
	}
	w.tally.healthy.Add(1)
}

// checkRecovery checks property 4.
func (w *world) checkRecovery() {
	deadline := time.Now().Add(recoveryMax + healthyPeriod)
	for w.healthySince.IsZero() || time.Since(w.healthySince) < healthyPeriod {
		w.advance(time.Second)
		if time.Now().After(deadline) {
			for _, m := range w.main.members {
				w.note("member %d: %+v", m.id, m.status())
			}
			w.t.Fatal("property 4: the archive does not become healthy")
		}
	}
	lag, _ := w.healthy()
	w.checkNewest(lag)
	w.bucket.mu.Lock()
	defer w.bucket.mu.Unlock()
	// Each member may try, with a delay that doubles.
	perMember := 9 + int(time.Since(w.began)/min(w.keep/2, 5*time.Minute))
	if limit := perMember*len(w.main.members) + 2*w.disruptions; w.bases > limit {
		w.t.Fatalf("property 4: %d bases were begun, want at most %d", w.bases, limit)
	}
}

// checkDamageIsFound checks that verify reports a damaged base if an older chain leads to it, and that a restore can
// avoid that base.
func (w *world) checkDamageIsFound() {
	if w.damaged == 0 {
		return
	}
	s := w.source(true)
	histories, err := s.List(w.t.Context())
	must(w.t, err)
	bases, err := s.Bases(w.t.Context())
	must(w.t, err)
	first := slices.IndexFunc(bases, func(p format.Point) bool { return p.Revision >= w.damaged })
	if first < 1 || len(histories[0].Holes) > 0 || !slices.ContainsFunc(histories[0].Ranges, func(r format.Range) bool {
		return r.First.Revision < w.damaged && bases[first].Index <= r.Last.Index
	}) {
		return
	}
	found := false
	must(w.t, s.Verify(w.t.Context(), func(v replay.Verdict) { found = found || v.Err != nil }))
	if !found {
		w.t.Fatal("property 2: verify passes a base that contradicts the log")
	}
	s.BaseBefore = bases[first].Revision
	if _, err := w.rebuild(s, replay.Target{Revision: bases[first].Revision}); err != nil {
		w.checkRefusal(replay.Target{Revision: bases[first].Revision}, err)
	}
}
