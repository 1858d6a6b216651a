package archive

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"sluice/runtime/backup/archive/format"
	"sluice/tests/testkit/bubble"
)

var (
	seeds     = flag.Int("seeds", 0, "number of seeds of the archive's simulation; 0 is the short form")
	firstSeed = flag.Int("seed", 0, "its first seed")
	narrate   = flag.Bool("narrate", false, "print the members' logs and the final objects")
)

const (
	year          = 365 * 24 * time.Hour
	briefErrorMax = 2 * time.Minute // how long a clock is wrong, unless that is for good
)

// world is one run of the simulation. The seed decides the faults, but not the order of goroutines.
type world struct {
	t      *testing.T
	log    *zap.Logger
	dir    string
	random *rand.Rand
	bucket *bucket
	keys   []*age.X25519Identity
	tally  *tally

	keep       time.Duration
	recipients string // at the start
	pause      int    // mean seconds between writes; 0 while the cluster is idle
	valueBytes int

	main    *simCluster
	copy    *simCluster // runs beside main; may be nil
	pending []scheduled
	ticks   int

	claims
}

// scheduled is the end of a fault.
type scheduled struct {
	at  time.Time
	end func()
}

// tally counts what the seeds have exercised.
type tally struct{ met, refused, deleted, healthy, named, demanded, assumed atomic.Int64 }

func pick[T any](random *rand.Rand, values ...T) T { return values[random.IntN(len(values))] }

// inWorld runs a test in virtual time. The test must set the main cluster.
func inWorld(t *testing.T, seed uint64, test func(*world)) {
	dir := t.TempDir()
	bubble.Test(t, func(t *testing.T) {
		w := &world{t: t, log: zap.NewNop(), dir: dir, random: rand.New(rand.NewPCG(seed, 1)), tally: new(tally)}
		w.bucket = &bucket{random: rand.New(rand.NewPCG(seed, 2)), objects: map[string]object{}, parts: map[string]int{}}
		w.bucket.firstBases = map[string]time.Time{}
		w.began = time.Now()
		if *narrate {
			w.log = zaptest.NewLogger(t)
		}
		defer func() {
			w.main.close()
			w.stopCopy()
			time.Sleep(time.Minute) // for the timers of the jobs
			if *narrate {
				t.Log(strings.Join(slices.Sorted(maps.Keys(w.bucket.objects)), "\n"))
			}
		}()
		test(w)
	})
}

func (w *world) run() {
	w.keep = pick(w.random, 6*time.Minute, 6*time.Minute, 20*time.Minute, 7*24*time.Hour)
	w.recipients = pick(w.random, "", "", w.keys[0].Recipient().String())
	w.pause, w.valueBytes = pick(w.random, 8, 20, 60), 20
	if w.random.IntN(12) == 0 {
		w.pause, w.valueBytes = 60, 40<<10
	}
	w.main = w.newCluster(pick(w.random, 1, 1, 2, 3), nil)
	differ := len(w.main.members) > 1 && w.random.IntN(2) == 0
	if differ {
		for _, m := range w.main.members {
			m.keep = time.Minute
		}
		pick(w.random, w.main.members...).keep = w.keep
	}
	w.note("%d members, keep %v, differing %t, encrypted %t", len(w.main.members), w.keep, differ, w.recipients != "")
	for _, m := range w.main.members {
		m.start()
	}
	if differ {
		w.advance(4 * time.Second) // nobody can honour a setting that was never announced
	}
	w.advance(pick(w.random, 0, 30*time.Second, 3*time.Minute, 11*time.Minute))
	for range 1 + w.random.IntN(4) {
		w.faults = append(w.faults, span{time.Now(), time.Now()})
		w.pause = pick(w.random, w.pause, w.pause, 0, 30)
		pick(w.random, w.storeFault, w.storeFault, w.loss, w.clockFault, w.clockFault, w.memberFault, w.clusterFault)()
		w.advance(pick(w.random, 2*time.Second, 20*time.Second, 90*time.Second, 5*time.Minute))
		w.checkTargets(1)
	}
	for len(w.pending) > 0 {
		w.advance(time.Second)
	}
	w.note("the faults have ended")
	w.checkRecovery()
	w.checkTargets(4)
	w.checkUse()
	w.checkDamageIsFound()
}

func (w *world) note(format string, args ...any) {
	w.t.Helper()
	w.t.Logf("%s %s", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// advance lets time pass, in steps of a second.
func (w *world) advance(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(time.Second)
		if i := slices.IndexFunc(w.pending, func(s scheduled) bool { return !s.at.After(time.Now()) }); i >= 0 {
			due := w.pending[i]
			w.pending = slices.Delete(w.pending, i, i+1)
			due.end()
		}
		w.ticks++
		w.drive(w.main, w.pause)
		if w.copy != nil {
			w.drive(w.copy, 15)
		}
		w.checkHealth()
		if w.t.Failed() {
			w.t.FailNow()
		}
	}
}

func (w *world) drive(c *simCluster, pause int) {
	if leader := c.leader.Load(); leader == 0 || !c.members[leader-1].reachable() {
		c.elect()
	}
	if pause > 0 && w.random.IntN(pause) == 0 {
		c.put(w.valueBytes, false)
	} else if w.random.IntN(200) == 0 && c.leader.Load() != 0 {
		c.noop()
	}
	for _, m := range c.members {
		if w.ticks%3 == 0 {
			m.poll()
		}
	}
}

func (w *world) after(d time.Duration, end func()) {
	w.pending = append(w.pending, scheduled{time.Now().Add(d), end})
	w.faults = append(w.faults, span{time.Now(), time.Now().Add(d)})
}

func (w *world) duration() time.Duration {
	return pick(w.random, 4*time.Second, 40*time.Second, 3*time.Minute, 8*time.Minute)
}

func (w *world) storeFault() {
	faults, d := pick(w.random,
		storeFaults{errorsIn: 1}, storeFaults{errorsIn: 4}, storeFaults{errorsIn: 3, tears: true},
		storeFaults{errorsIn: 1, only: pick(w.random, "/part/", "/base/", "/log/")}, storeFaults{hangsIn: 1},
		storeFaults{hangsIn: 10}, storeFaults{bytesPerSecond: 4 << 10}, storeFaults{cutIn: 2},
		storeFaults{alteredIn: 1}, storeFaults{alteredIn: 4}, storeFaults{bytesMax: pick(w.random, 30<<10, 100<<10)},
		storeFaults{listLag: pick(w.random, 20*time.Second, 3*time.Minute)}), w.duration()
	set := func(f storeFaults) {
		w.note("store: %+v", f)
		w.bucket.setFaults(f)
	}
	// An uploader must take an object for lost if it reads as damaged twice.
	w.lossy = w.lossy || faults.tears || faults.alteredIn > 0 || faults.bytesMax > 0 && w.valueBytes > objectBytesMin
	set(faults)
	w.after(d, func() { set(storeFaults{}) })
	if w.random.IntN(4) == 0 {
		w.after(d/2, w.purge)
	}
}

func (w *world) purge() {
	w.note("the log is purged")
	w.lossy = true
	w.main.mu.Lock()
	defer w.main.mu.Unlock()
	w.main.purged = uint64(len(w.main.log)) - 1
}

// loss removes one or two objects, or all that match.
func (w *world) loss() {
	w.bucket.mu.Lock()
	defer w.bucket.mu.Unlock()
	match := pick(w.random, "/", "/part/", "/base/", "/log/")
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(w.bucket.objects)), func(name string) bool {
		return !strings.Contains(name, match)
	})
	if len(names) > 0 && w.random.IntN(2) == 0 {
		names = names[len(names)-1-w.random.IntN(min(len(names), 6)):]
		names = names[:min(len(names), 1+w.random.IntN(2))]
		match = strings.Join(names, " ")
	}
	w.note("lost: %s", match)
	w.lossy = true
	for _, name := range names {
		delete(w.bucket.objects, name)
	}
	w.healthySince = time.Time{}
	w.disruptions++
}

func (w *world) clockFault() {
	clockError := pick(w.random, 5*time.Second, time.Hour, year, -5*time.Second, -10*time.Minute, -30*year)
	members := pick(w.random, w.main.members, []*simMember{pick(w.random, w.main.members...)})
	lasting, atStart := w.random.IntN(4) == 0, w.random.IntN(3) == 0
	set := func(d time.Duration) {
		w.note("clock of %d members from %d: %v", len(members), members[0].id, d)
		for _, m := range members {
			m.clockError.Store(int64(d))
		}
	}
	set(clockError)
	w.clockWasWrong = true
	if lasting {
		w.steady(clockError, year)
	} else {
		w.after(pick(w.random, 4*time.Second, 40*time.Second, briefErrorMax), func() { set(0) })
	}
	if atStart {
		w.restart(members[0], 0)
	}
	w.main.put(w.valueBytes, false)
}

// restart stops a member in order or kills it, and starts it again.
func (w *world) restart(m *simMember, downtime time.Duration) {
	if m.board.Load() == nil {
		return
	}
	w.note("member %d is down for %v", m.id, downtime)
	if w.random.IntN(2) == 0 {
		w.stopped = append(w.stopped, m.cluster.log[m.applied.Load()-1].revision)
		m.stop()
	}
	m.kill()
	if m.cluster.leader.Load() == m.id {
		m.cluster.leader.Store(0)
	}
	w.disruptions++
	w.healthySince = time.Time{} // the member reports nothing meanwhile, even if no check falls into that time
	w.after(downtime, func() {
		if m.cluster == w.main {
			w.start(m)
		}
	})
}

func (w *world) start(m *simMember) {
	if m.board.Load() == nil {
		w.steady(time.Duration(m.clockError.Load()), briefErrorMax)
		m.isolated.Store(false)
		m.start()
	}
}

func (w *world) memberFault() {
	m := pick(w.random, w.main.members...)
	w.disruptions++
	switch w.random.IntN(4) {
	case 0:
		w.note("election")
		w.main.elect()
	case 1:
		w.note("member %d is isolated", m.id)
		m.isolated.Store(true)
		w.after(w.duration(), func() {
			m.isolated.Store(false)
			if m.cluster == w.main {
				m.catchUp()
			}
		})
	case 2:
		w.restart(m, w.duration())
	default:
		for _, m := range w.main.members {
			w.restart(m, time.Second)
		}
	}
}

func (w *world) clusterFault() {
	switch kind := w.random.IntN(6); {
	case kind == 0 && w.damaged == 0 && w.main.leader.Load() != 0:
		w.main.put(w.valueBytes, true)
		w.damaged = w.main.apply.Revision()
		w.note("revision %d is damaged in the database", w.damaged)
	case kind == 1 && w.damaged == 0:
		w.restore()
	case kind == 2 && w.copy == nil:
		w.startCopy()
	default:
		w.changeRecipients()
	}
}

// restore replaces the cluster by one that has its entries, but none of its files.
func (w *world) restore() {
	w.note("restore")
	old := w.main
	old.close()
	w.main, w.healthySince = w.newCluster(len(old.members), old.log), time.Time{}
	w.disruptions += len(old.members)
	for i, m := range w.main.members {
		m.recipients = old.members[i].recipients
	}
	for _, m := range w.main.members {
		m.start()
	}
}

func (w *world) startCopy() {
	w.note("a copy starts")
	w.copy = w.newCluster(len(w.main.members), w.main.log)
	for i, m := range w.copy.members {
		original := w.main.members[i]
		original.copyTo(m.dir)
		name, _ := os.ReadFile(filepath.Join(m.dir, historyFile)) // there may be no history yet
		m.recipients, w.copy.foreign = original.recipients, append(w.copy.foreign, strings.TrimSpace(string(name)))
	}
	for _, m := range w.copy.members {
		m.start()
	}
	w.after(w.duration(), w.stopCopy)
}

func (w *world) stopCopy() {
	if w.copy != nil {
		w.copy.close()
		w.copy = nil
	}
}

// changeRecipients changes the setting of one member. Later, all get the same one.
func (w *world) changeRecipients() {
	set := func(m *simMember, recipients string) {
		if m.recipients != recipients {
			w.note("member %d has the recipients %q", m.id, recipients)
			m.recipients = recipients
			w.restart(m, 0)
		}
	}
	one, other := w.keys[0].Recipient().String(), w.keys[1].Recipient().String()
	set(pick(w.random, w.main.members...), pick(w.random, "", "", one, other))
	final := pick(w.random, one, other, format.Plain)
	w.after(w.duration(), func() {
		for _, m := range w.main.members {
			set(m, final)
		}
	})
}
