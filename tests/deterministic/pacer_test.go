package deterministic

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"sluice/internal/pacer"
)

var pacerSeeds = flag.Int("pacer-seeds", 60, "number of generated volumes and loads for the pacer")

// ratedVolume serves requests in order of arrival, within limits on operations and bytes. It saves a tenth of a second
// of unused allowance.
type ratedVolume struct {
	operations, bytes     float64 // a second
	latency               time.Duration
	operationsAt, bytesAt time.Duration // when each allowance is free again
}

func inSeconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// write returns when a write in pieces of that size and its sync end.
func (v *ratedVolume) write(now time.Duration, bytes, pieceBytes float64) time.Duration {
	const burst = 100 * time.Millisecond
	v.operationsAt = max(v.operationsAt, now-burst) + inSeconds(math.Ceil(bytes/pieceBytes)/v.operations)
	v.bytesAt = max(v.bytesAt, now-burst) + inSeconds(bytes/v.bytes)
	return max(now, v.operationsAt, v.bytesAt) + v.latency
}

// pacedWorld is a member whose log shares a volume with a compaction in each period and with one long copy.
type pacedWorld struct {
	volume     ratedVolume
	logRate    float64       // bytes a second, all of which become history
	syncEvery  time.Duration // unless the previous sync takes longer
	period     time.Duration // between compactions
	cost       float64       // bytes that a compaction rewrites for each byte that it frees
	pieceBytes float64       // of its scattered writes
	commitOps  int           // that each of its portions costs besides
	slowdown   time.Duration // of each sync after the first period, which no job causes
	copyBytes  float64
	roomBytes  float64       // for history, below the quota
	logEnds    time.Duration // from then on the member takes no entries, as while it receives a snapshot; 0 for never
	unpaced    bool          // the control: jobs take no permits
}

// pacedJob is a job and its next step.
type pacedJob struct {
	share     *pacer.Share
	left      float64
	at, began time.Duration
	portion   float64 // in progress since began
}

// pacedOutcome is what a run of a pacedWorld showed.
type pacedOutcome struct {
	historyMax  float64
	backlogMax  int           // compactions that were due and not finished
	copied      time.Duration // when the copy ended; 0 if it did not
	idleWait    time.Duration // for permits, after the log had ended
	syncsInJobs []time.Duration
}

const pacedPeriods = 8

func generatePacedWorld(seed uint64) pacedWorld {
	r := rand.New(rand.NewPCG(seed, 0))
	between := func(low, high float64) float64 { return low * math.Pow(high/low, r.Float64()) }
	w := pacedWorld{
		volume: ratedVolume{
			operations: between(150, 3000), bytes: between(25<<20, 250<<20), latency: inSeconds(between(0.0005, 0.004)),
		},
		period: inSeconds(between(10, 40)), cost: between(0.5, 12), pieceBytes: between(16<<10, 256<<10),
	}
	// The log's syncs take up to 30 % of the operations, and the log and the compactions up to 55 % of the volume.
	w.syncEvery = inSeconds(max(1/(between(0.05, 0.3)*w.volume.operations), 0.01))
	perByte := func(piece float64) float64 { return max(1/w.volume.bytes, 1/(piece*w.volume.operations)) }
	w.logRate = between(0.1, 0.55) / (perByte(256<<10) + w.cost*perByte(w.pieceBytes))
	w.copyBytes = between(0.01, 0.1) * w.period.Seconds() / perByte(256<<10)
	w.roomBytes = 1000 * w.logRate * w.period.Seconds()
	if r.IntN(2) == 0 { // little more than the history of one period
		w.roomBytes = between(1.1, 2) * w.logRate * w.period.Seconds()
	}
	w.commitOps = r.IntN(20)
	if r.IntN(2) == 0 {
		w.slowdown = inSeconds(between(0.01, 0.2))
	}
	if r.IntN(4) == 0 {
		w.logEnds = w.period + inSeconds(between(0.01, 1))
	}
	return w
}

// run steps the log and the jobs in the order of their times.
// pacedRun is the state of a run that its jobs share with its log.
type pacedRun struct {
	pacedWorld
	core        pacer.Core
	now, logged time.Duration
	history     float64
	out         pacedOutcome
}

// step completes a job's portion or starts the next one, and returns the bytes that it has completed.
func (r *pacedRun) step(j *pacedJob, pieceBytes float64, commitOps int, urgent bool) (done float64) {
	done, j.portion = j.portion, 0
	if done > 0 {
		r.core.Done(r.now, j.share, r.now-j.began, int64(done))
		j.left -= done
		if j.left <= 0 {
			r.core.End(j.share)
			j.share = nil
		}
		return done
	}
	permit := r.core.Permit(r.now, j.share, pacer.Need{Urgent: urgent, RoomBytes: int64(r.roomBytes - r.history)})
	if r.unpaced || !permit.Paced {
		permit = pacer.Permit{Bytes: 8 << 20}
	}
	if wait := min(permit.Wait, 50*time.Millisecond); wait > 0 {
		j.at = r.now + wait
		if r.logEnds > 0 && r.now > r.logged+2*time.Second {
			r.out.idleWait += wait
		}
		return 0
	}
	j.began, j.portion = r.now, min(j.left, float64(permit.Bytes))
	r.volume.write(r.now, float64(commitOps), 1)
	j.at = r.volume.write(r.now, j.portion, pieceBytes)
	return 0
}

func (w pacedWorld) run() pacedOutcome {
	var (
		r                   = &pacedRun{pacedWorld: w}
		compaction, copying pacedJob
		due                 []float64 // bytes of each unfinished compaction
		uncompacted         float64
		logAt, syncBegan    time.Duration
		syncBytes           float64 // of the sync in progress
		compactAt           = w.period
	)
	for r.now < pacedPeriods*r.period {
		if compaction.share == nil && len(due) > 0 {
			compaction = pacedJob{share: r.core.Begin(), left: due[0] * r.cost, at: r.now}
		}
		r.now = min(logAt, compactAt)
		for _, j := range []*pacedJob{&compaction, &copying} {
			if j.share != nil {
				r.now = min(r.now, j.at)
			}
		}
		switch {
		case r.now == compactAt:
			if r.now == r.period {
				copying = pacedJob{share: r.core.Begin(), left: r.copyBytes, at: r.now}
			}
			if uncompacted > 0 {
				due, uncompacted = append(due, uncompacted), 0
			}
			compactAt, r.out.backlogMax = r.now+r.period, max(r.out.backlogMax, len(due))
		case r.now == logAt && syncBytes > 0:
			r.core.Synced(r.now, r.now-syncBegan, int64(syncBytes))
			if compaction.share != nil || copying.share != nil {
				// Each request that arrived meanwhile has waited too.
				for wait := r.now - syncBegan; wait > 0; wait -= r.syncEvery {
					r.out.syncsInJobs = append(r.out.syncsInJobs, wait)
				}
			}
			r.history, uncompacted, syncBytes = r.history+syncBytes, uncompacted+syncBytes, 0
			logAt, r.logged = max(r.now, syncBegan+r.syncEvery), r.now
			r.out.historyMax = max(r.out.historyMax, r.history)
		case r.now == logAt && r.logEnds > 0 && r.now >= r.logEnds:
			logAt = math.MaxInt64
		case r.now == logAt:
			r.core.Syncing(r.now)
			syncBytes, syncBegan = max(r.logRate*(r.now-syncBegan).Seconds(), 1), r.now
			logAt = r.volume.write(r.now, syncBytes, 256<<10)
			if r.now > r.period {
				logAt += r.slowdown
			}
		case compaction.share != nil && r.now == compaction.at:
			r.history -= r.step(&compaction, r.pieceBytes, r.commitOps, len(due) > 1) / r.cost
			if compaction.share == nil {
				due = due[1:]
			}
		default:
			r.step(&copying, 256<<10, 1, false)
			if copying.share == nil {
				r.out.copied = r.now
			}
		}
	}
	return r.out
}

// violation compares a paced run with the same world without pacing.
func (w pacedWorld) violation() string {
	paced := w.run()
	w.unpaced = true
	switch control := w.run(); {
	case paced.copied == 0:
		return "a job does not end"
	case paced.backlogMax > max(control.backlogMax, 2):
		return fmt.Sprintf("compaction falls behind: %d are due", paced.backlogMax)
	case paced.historyMax > w.roomBytes && control.historyMax <= w.roomBytes:
		return fmt.Sprintf("pacing causes NOSPACE: %.0f bytes of %.0f", paced.historyMax, w.roomBytes)
	case paced.idleWait > 0:
		return fmt.Sprintf("a member that takes no entries waits %v for permits", paced.idleWait)
	}
	return ""
}

func TestPacedJobsEndAndKeepUp(t *testing.T) {
	for i := range uint64(*pacerSeeds) {
		seed := *firstSeed + i
		w := generatePacedWorld(seed)
		if violation := w.violation(); violation != "" {
			t.Errorf("seed %d: %s in %+v", seed, violation, w)
		}
	}
}

func pacerMutants() []mutant {
	const core = "internal/pacer/core.go"
	return []mutant{
		{name: "no job is urgent", file: core, old: "need.Urgent || ", want: "falls behind"},
		{name: "room is ignored", file: core, old: "float64(need.RoomBytes) <", new: "math.Inf(1) <", want: "NOSPACE"},
		{name: "an idle log is protected", file: core, old: " || now-c.syncedAt >= idleAfter", want: "no entries"},
	}
}

func TestSearchFindsRemovedSafeguardsOfPacing(t *testing.T) {
	for _, m := range pacerMutants() {
		t.Run(m.name, func(t *testing.T) { m.expectFound(t, "TestPacedJobsEndAndKeepUp") })
	}
}

func TestPacingProtectsTheLogAtEitherLimitOfAVolume(t *testing.T) {
	for name, volume := range map[string]ratedVolume{
		"bytes":      {operations: 1500, bytes: 25 << 20, latency: time.Millisecond},
		"operations": {operations: 150, bytes: 125 << 20, latency: 2 * time.Millisecond},
	} {
		w := pacedWorld{
			volume: volume, logRate: 256 << 10, syncEvery: 20 * time.Millisecond, period: time.Minute,
			cost: 2, commitOps: 4, pieceBytes: 64 << 10, copyBytes: 100 << 20, roomBytes: 2 << 30,
		}
		p99 := func() time.Duration {
			syncs := w.run().syncsInJobs
			slices.Sort(syncs)
			return syncs[len(syncs)*99/100]
		}
		paced := p99()
		w.unpaced = true
		if unpaced := p99(); paced > unpaced/8 {
			t.Errorf("limited by %s: the log's p99 during jobs is %v, and %v without pacing", name, paced, unpaced)
		} else {
			t.Logf("limited by %s: %v, and %v without pacing", name, paced, unpaced)
		}
	}
}
