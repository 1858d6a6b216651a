package simulation

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"strings"
	"time"
)

// world is what a seed decides before anything runs.
type world struct {
	seed             uint64
	voters, learners int
	lasts            time.Duration // the time with faults

	delay        time.Duration // from one host to another
	nearClients  bool          // only the members are that far apart, so a client can outrun their messages
	commit       time.Duration // of a WAL sync
	segmentBytes int64

	auto, auth, tls, archive, backups, repair, replacesDead, jwt, traced, audited bool
	flags                                                                         []string // of all members

	faults     []fault
	faultLoops int           // how many faults can overlap
	troubleMax time.Duration // how long a fault or a stop lasts at most
	gapMax     time.Duration // between two faults of a loop, or two tasks
	crashLoops bool          // members may also crash while they start
	tasks      []task
	copies     bool // in the end, all directories go back to older copies

	routes                          []routeKind
	registers, watchers, contenders int
	revocations                     bool
	bulk                            bulkLoad
	leases                          []leaseHabit
}

// dice are the random choices of one part of a world. Each part has its own, so that the order in which goroutines run
// does not change them.
type dice struct{ *rand.Rand }

func newDice(seed uint64, part string) dice {
	name := fnv.New64a()
	_, _ = name.Write([]byte(part)) // cannot fail
	return dice{rand.New(rand.NewPCG(seed, name.Sum64()))}
}

func (d dice) chance(p float64) bool { return d.Float64() < p }

// scale draws a number from low to high, each order of magnitude as often as any other.
func scale[T ~int | ~int64](d dice, low, high T) T {
	return T(math.Round(float64(low) * math.Pow(float64(high)/float64(low), d.Float64())))
}

func upTo(d dice, most time.Duration) time.Duration { return time.Duration(d.Int64N(int64(most) + 1)) }

func pick[T any](d dice, list ...T) T { return list[d.IntN(len(list))] }

// subset draws n elements, or all if there are fewer.
func subset[T any](d dice, list []T, n int) (chosen []T) {
	for _, i := range d.Perm(len(list))[:min(n, len(list))] {
		chosen = append(chosen, list[i])
	}
	return chosen
}

const delayMin = 50 * time.Microsecond

func drawWorld(seed uint64) *world {
	d := newDice(seed, "world")
	w := &world{
		seed: seed, voters: pick(d, 1, 2, 3, 3, 3, 3, 3, 3, 3, 4, 5, 5), learners: pick(d, 0, 0, 0, 1, 2),
		lasts: scale(d, 40*time.Second, 100*time.Second), segmentBytes: scale[int64](d, 256<<10, 8<<20),
		delay: scale(d, delayMin, 20*time.Millisecond),
		commit: pick(d,
			scale(d, time.Millisecond, 30*time.Millisecond), scale(d, 30*time.Millisecond, 100*time.Millisecond)),
		auto: d.chance(0.35), auth: d.chance(0.4), tls: d.chance(0.1), archive: d.chance(0.2), backups: d.chance(0.15),
		repair: d.chance(0.3), replacesDead: d.chance(0.1), copies: d.chance(0.4), crashLoops: d.chance(0.4),
		faultLoops: pick(d, 1, 1, 2, 3), troubleMax: pick[time.Duration](d, 3, 6, 15, 40) * time.Second,
		gapMax: scale(d, 2*time.Second, 15*time.Second),
	}
	w.tls = w.tls || w.auth && (w.repair || w.auto) // only verified peers may then join or get a database
	w.jwt, w.traced, w.audited = w.auth && d.chance(0.3), d.chance(0.15), d.chance(0.1)
	w.faults = subset(d, faults(), pick(d, 0, 0, 0, 1, 2, 3, 4, 6, 100))
	w.tasks = subset(d, w.possibleTasks(), pick(d, 0, 1, 2, 3, 100))
	if len(w.faults) == 0 { // but for routine work, the world is quiet
		w.tasks = subset(d, w.possibleTasks(), 2+d.IntN(4))
	}
	if w.replacesDead { // that takes a standby, and a long silence of one of an odd number of voters
		w.voters, w.learners, w.troubleMax = max(w.voters|1, 3), max(w.learners, 1), 40*time.Second
		if d.chance(0.5) { // other trouble seldom leaves the standby stable for long enough
			w.faults, w.tasks, w.crashLoops, w.faultLoops = nil, nil, false, 1
		}
		w.faults = append(w.faults, faultsNamed("kill")...)
	}
	w.drawClients(newDice(seed, "clients"))
	w.drawSettings(newDice(seed, "settings"))
	if d := newDice(seed, "links"); d.chance(0.08) {
		w.focusOnLinks(d)
	}
	w.nearClients = w.delay > delayMin && newDice(seed, "distance").chance(0.5)
	return w
}

// focusOnLinks gives a world long faults of the leader's links under a heavy load, and no other trouble. Independent
// draws seldom do.
func (w *world) focusOnLinks(d dice) {
	w.voters, w.bulk = max(w.voters, 3), cmp.Or(w.bulk, drawBulkLoad(d).withoutQuota())
	narrow := fault{"narrow uplink", narrowUplink}
	w.faults = append(faultsNamed("reset"), pick(d, narrow, narrow, fault{"broken link", breakLink}))
	w.tasks, w.crashLoops, w.faultLoops, w.troubleMax, w.gapMax = nil, false, 1, 20*time.Second, 3*time.Second
	w.flags = append(w.flags, "--snapshot-count=20", "--snapshot-catchup-entries=5")
}

func (w *world) drawClients(d dice) {
	w.routes = subset(d, []routeKind{direct, direct, overJSON, throughProxy}, 1+d.IntN(4))
	w.registers, w.watchers, w.contenders = 1+d.IntN(3), d.IntN(4), pick(d, 0, 2, 2, 3)
	w.revocations = w.auth && d.chance(0.8)
	if d.chance(0.45) {
		w.bulk = drawBulkLoad(d)
	}
	for range pick(d, 0, 1, 1, 2) {
		habit := drawLeaseHabit(d)
		w.leases, w.delay = append(w.leases, habit), min(w.delay, habit.delayMax())
	}
}

func (w *world) drawSettings(d dice) {
	sometimes := func(p float64, format string, args ...any) {
		if d.chance(p) {
			w.flags = append(w.flags, strings.Fields(fmt.Sprintf(format, args...))...)
		}
	}
	sometimes(0.5, "--snapshot-count=%d", scale(d, 20, 2000))
	sometimes(0.3, "--snapshot-catchup-entries=%d", scale(d, 5, 1000))
	sometimes(0.4, "--raft-log-bytes=%d", scale(d, 4<<10, 4<<20))
	sometimes(0.3, "--raft-unsynced-bytes=%d", pick(d, 0, 2<<10, 1<<20))
	sometimes(0.2, "--watch-window-bytes=%d", scale(d, 4<<10, 1<<20))
	sometimes(0.5, "--watch-progress-notify-interval=%v", pick(d, time.Second, 5*time.Second))
	sometimes(0.3, "--disk-stall-max=%v", pick(d, time.Second, 3*time.Second))
	sometimes(0.25, "--memory-limit=%dMiB", pick(d, 64, 128, 512))
	sometimes(0.4, "--auto-defrag")
	sometimes(0.3, "--learner-serves-reads")
	sometimes(0.2, "--learner-first")
	sometimes(0.2, "--health-needs-leader")
	sometimes(0.4, "--scrub-interval=%v", pick(d, 5*time.Second, 30*time.Second))
	sometimes(0.1, "--corrupt-check-time=20s --feature-gates=InitialCorruptCheck=true,CompactHashCheck=true")
	if w.bulk.autoCompacted {
		w.flags = append(w.flags, "--auto-compaction-mode=quota", "--auto-defrag")
	} else {
		sometimes(0.3, "--auto-compaction-mode=%s", pick(d, "periodic --auto-compaction-retention=10s", "quota"))
	}
	sometimes(0.3, "--admission-shares=prefix=%s:%s", bulkPrefix,
		pick(d, "weight=20", "bytes-per-second=64KiB", "read-bytes-per-second=64KiB", "keys-max=10"))
	if d.chance(0.3) {
		for _, mailbox := range strings.Fields("propose system replicate persist apply watch expire backend") {
			sometimes(0.5, "--mailbox-%s=%d", mailbox, scale(d, 1, 16))
		}
	}
	if w.bulk.quotaBytes > 0 {
		w.flags = append(w.flags, fmt.Sprint("--quota-backend-bytes=", w.bulk.quotaBytes))
	}
	if w.repair {
		w.flags = append(w.flags, "--auto-repair")
	}
	if w.replacesDead {
		w.flags = append(w.flags, "--replace-dead-after=15s")
	}
}

func (w *world) String() string {
	var b strings.Builder
	line := func(format string, args ...any) { _, _ = fmt.Fprintf(&b, "  "+format+"\n", args...) }
	line("%d voters and %d learners, %v apart; commits of %v; WAL segments of %d KiB", w.voters, w.learners,
		w.delay.Round(time.Microsecond), w.commit.Round(100*time.Microsecond), w.segmentBytes>>10)
	line("auto %t, authentication %t, JWT %t, TLS %t, archive %t, backups %t, tracing %t, audit log %t",
		w.auto, w.auth, w.jwt, w.tls, w.archive, w.backups, w.traced, w.audited)
	line("flags: %s", strings.Join(w.flags, " "))
	line("faults for %v, %d at a time: %q; crashes at a start: %t", w.lasts.Round(time.Second), w.faultLoops, w.faults,
		w.crashLoops)
	line("the operator's tasks: %q; all go back to copies: %t", w.tasks, w.copies)
	line("routes %q: %d clients of keys, %d watchers, %d contenders for a lock; revocations %t; nearby %t",
		w.routes, w.registers, w.watchers, w.contenders, w.revocations, w.nearClients)
	if w.bulk.dataBytes > 0 {
		line("%v", w.bulk)
	}
	for _, habit := range w.leases {
		line("%v", habit)
	}
	return b.String()
}
