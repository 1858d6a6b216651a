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
func (w pacedWorld) run() (out pacedOutcome) {
	var (
		core                 pacer.Core
		compaction, copying  pacedJob
		due                  []float64 // bytes of each unfinished compaction
		history, uncompacted float64
		logAt, logged        time.Duration
		syncBegan            time.Duration
		syncBytes            float64 // of the sync in progress
		now, compactAt       = time.Duration(0), w.period
	)
	// step completes a job's portion or starts the next one, and returns the bytes that it has completed.
	step := func(j *pacedJob, pieceBytes float64, commitOps int, urgent bool) (done float64) {
		done, j.portion = j.portion, 0
		if done > 0 {
			core.Done(now, j.share, now-j.began, int64(done))
			j.left -= done
			if j.left <= 0 {
				core.End(j.share)
				j.share = nil
			}
			return done
		}
		permit := core.Permit(now, j.share, pacer.Need{Urgent: urgent, RoomBytes: int64(w.roomBytes - history)})
		if w.unpaced || !permit.Paced {
			permit = pacer.Permit{Bytes: 8 << 20}
		}
		if wait := min(permit.Wait, 50*time.Millisecond); wait > 0 {
			j.at = now + wait
			if w.logEnds > 0 && now > logged+2*time.Second {
				out.idleWait += wait
			}
			return 0
		}
		j.began, j.portion = now, min(j.left, float64(permit.Bytes))
		w.volume.write(now, float64(commitOps), 1)
		j.at = w.volume.write(now, j.portion, pieceBytes)
		return 0
	}
	for now < pacedPeriods*w.period {
		if compaction.share == nil && len(due) > 0 {
			compaction = pacedJob{share: core.Begin(), left: due[0] * w.cost, at: now}
		}
		now = min(logAt, compactAt)
		for _, j := range []*pacedJob{&compaction, &copying} {
			if j.share != nil {
				now = min(now, j.at)
			}
		}
		switch {
		case now == compactAt:
			if now == w.period {
				copying = pacedJob{share: core.Begin(), left: w.copyBytes, at: now}
			}
			if uncompacted > 0 {
				due, uncompacted = append(due, uncompacted), 0
			}
			compactAt, out.backlogMax = now+w.period, max(out.backlogMax, len(due))
		case now == logAt && syncBytes > 0:
			core.Synced(now, now-syncBegan, int64(syncBytes))
			if compaction.share != nil || copying.share != nil {
				// Each request that arrived meanwhile has waited too.
				for wait := now - syncBegan; wait > 0; wait -= w.syncEvery {
					out.syncsInJobs = append(out.syncsInJobs, wait)
				}
			}
			history, uncompacted, syncBytes = history+syncBytes, uncompacted+syncBytes, 0
			logAt, logged, out.historyMax = max(now, syncBegan+w.syncEvery), now, max(out.historyMax, history)
		case now == logAt && w.logEnds > 0 && now >= w.logEnds:
			logAt = math.MaxInt64
		case now == logAt:
			core.Syncing(now)
			syncBytes, syncBegan = max(w.logRate*(now-syncBegan).Seconds(), 1), now
			logAt = w.volume.write(now, syncBytes, 256<<10)
			if now > w.period {
				logAt += w.slowdown
			}
		case compaction.share != nil && now == compaction.at:
			history -= step(&compaction, w.pieceBytes, w.commitOps, len(due) > 1) / w.cost
			if compaction.share == nil {
				due = due[1:]
			}
		default:
			step(&copying, 256<<10, 1, false)
			if copying.share == nil {
				out.copied = now
			}
		}
	}
	return out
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

func TestSearchFindsRemovedSafeguardsOfPacing(t *testing.T) {
	const core = "internal/pacer/core.go"
	for _, m := range []mutant{
		{name: "no job is urgent", file: core, old: "need.Urgent || ", want: "falls behind"},
		{name: "room is ignored", file: core, old: "float64(need.RoomBytes) <", new: "math.Inf(1) <", want: "NOSPACE"},
		{name: "an idle log is protected", file: core, old: " || now-c.syncedAt >= idleAfter", want: "no entries"},
	} {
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
