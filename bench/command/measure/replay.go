package measure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/load/builtin"
	"sluice/bench/load/recording"
	"sluice/bench/report/chart"
	"sluice/bench/report/saved"
	"sluice/bench/report/term"
	"sluice/internal/text"
)

const (
	speedMin, speedMax = 0.01, 1e6
	// A search doubles the speed from about firstOps requests a second, and then narrows it down to speedResolution.
	firstOps        = 500
	speedResolution = 1.1
	trialDefault    = 5 * time.Second
	// keptUpShare is the least part of the due requests and events that a passing trial has.
	keptUpShare = 0.9
	// pacedClients is high enough that a slow server limits a paced replay, and the number of clients does not.
	pacedClients = 1024
)

// replayOptions are those of --replay.
type replayOptions struct {
	file      string
	recording *recording.Recording // nil without --replay
	search    bool                 // --speed max
	latency   time.Duration
}

// Replayed is what a run has made of a recording.
type Replayed struct {
	Speed   float64         // 0 without pauses
	Traffic builtin.Traffic // per second
	// Limit is the p99 in microseconds that a search has allowed, and Most the highest speed that met it, or 0.
	Limit, Most float64 `json:",omitempty"`
	Ceiling     string  `json:",omitempty"` // what ended the search, if no failed trial did
	// Unsteady says that the search has seen one speed both fail and pass.
	Unsteady bool `json:",omitempty"`
	// Paced has the trials at the recorded speed, with which a search begins.
	Paced []Paced `json:",omitempty"`
}

// registerSpeed adds the flags of a paced replay. The returned function validates them, after the shared flags.
func (o *options) registerSpeed(f *flags.Set) (finish func() error) {
	speed := f.String("speed", "1", "replay at this `multiple` of the recorded pace. With max, find the highest that "+
		"meets --latency, in trials of --duration (default 5s)")
	f.DurationVar(&o.replay.latency, "latency", 100*time.Millisecond, "the `p99` that --speed max allows")
	return func() (err error) {
		o.replay.search = *speed == "max"
		if o.replay.file != "" && !f.Given("clients") {
			o.spec.Clients = pacedClients
		}
		switch {
		case o.replay.file == "" && f.Given("speed"):
			return errors.New("--speed requires --replay")
		case f.Given("latency") && (!o.replay.search || o.replay.latency <= 0):
			return errors.New("--latency must be positive, and requires --speed max")
		case o.replay.file == "":
			return nil
		case f.Given("ops"):
			return errors.New("--ops does not apply to a replay: use --duration")
		case o.replay.search:
			o.spec.Ops, o.spec.Duration = math.MaxInt, cmp.Or(o.spec.Duration, trialDefault)
			return nil
		}
		o.spec.Speed, err = strconv.ParseFloat(*speed, 64)
		if err != nil || !(o.spec.Speed >= speedMin && o.spec.Speed <= speedMax) {
			return fmt.Errorf("--speed must be max, or a number between %g and %.0f", speedMin, speedMax)
		}
		onePass := time.Duration(float64(o.replay.recording.Length()) / o.spec.Speed)
		o.spec.Ops, o.spec.Duration = math.MaxInt, cmp.Or(o.spec.Duration, max(onePass, time.Second))
		return nil
	}
}

// loadReplay reads the recording, and makes it the workload.
func (o *options) loadReplay(ctx context.Context, f *flags.Set) error {
	if name := firstGiven(f, []string{"workload", "size", "keys", "watchers", "rate"}); name != "" {
		return fmt.Errorf("--%s does not apply to a replay, whose load follows from the recording", name)
	}
	if err := saved.CheckApart(o.replay.file, o.save, o.report, o.profile); err != nil {
		return err
	}
	r, err := recording.Read(ctx, o.replay.file)
	if err != nil {
		return err
	}
	w, err := builtin.Replay(r)
	o.replay.recording, o.workloads = r, []builtin.Workload{w}
	const quotaDefault, headroom = 2 << 30, 4
	if room := headroom * (r.StoredBytes + 256*int64(r.StoredKeys)); !o.running() && room > quotaDefault {
		o.extra = slices.Insert(o.extra, 0, fmt.Sprint("--quota-backend-bytes=", room))
	}
	const requestDefault, requestSlack = 1536 << 10, 256 << 10
	if size := r.ValueMax + requestSlack; !o.running() && size > requestDefault {
		o.extra = slices.Insert(o.extra, 0, fmt.Sprint("--max-request-bytes=", size))
	}
	return err
}

func (o *options) describeReplay() string {
	pace := "without pauses"
	if o.replay.search {
		pace = fmt.Sprintf("at the highest speed with a p99 below %v", o.replay.latency)
	} else if o.spec.Speed > 0 {
		pace = fmt.Sprintf("at speed %g", o.spec.Speed)
	}
	return fmt.Sprintf("%s, %s %s", builtin.ReplayName, text.Printable(filepath.Base(o.replay.file)), pace)
}

// meets reports whether a trial has kept up with its speed, within the latency limit.
func (o *options) meets(run Run) bool {
	traffic, events := run.Replay.Traffic, o.replay.recording.Model().FanOut*run.Replay.Traffic.Writes
	const eventsMin = 1000 // below which a part of the recording says nothing of the watchers
	return run.Failed == 0 && run.P99 <= float64(o.replay.latency.Microseconds()) &&
		(events < eventsMin || traffic.Events >= keptUpShare*math.Floor(o.replay.recording.Model().FanOut)*traffic.Writes)
}

// searchSpeed returns the fastest trial that has met the limit, or the one at the recorded pace if none has.
func (t *target) searchSpeed(ctx context.Context, w builtin.Workload) (best Run, err error) {
	paced, err := t.tryRecordedPace(ctx, w)
	if err != nil {
		return best, fmt.Errorf("at the recorded speed: %w", err)
	}
	passed, failed, ceiling, unsteady := 0.0, math.Inf(1), "", false
	for speed := max(1, twoDigits(firstOps/builtin.OpsPerSecond(t.replay.recording))); ; {
		run, meets, err := t.try(ctx, w, speed)
		if err == nil && !meets { // one slow sync should not decide
			run, meets, err = t.try(ctx, w, speed)
			unsteady = unsteady || meets
		}
		if err != nil {
			return best, fmt.Errorf("at speed %g: %w", speed, err)
		}
		if meets || passed == 0 {
			best = run
		}
		if meets {
			passed = speed
		} else {
			failed = speed
		}
		switch {
		case run.EndedEarly && meets:
			ceiling = "more writes might have filled the database quota"
		case passed == speedMax:
			ceiling = "that is the highest speed"
		case passed == 0:
			speed = max(1, twoDigits(speed/4))
		default:
			speed = twoDigits(min(2*passed, math.Sqrt(passed*failed), speedMax))
		}
		if ceiling != "" || speed == passed || speed == failed || failed <= speedResolution*passed {
			best.Replay.Limit, best.Replay.Most, best.Replay.Ceiling = float64(t.replay.latency.Microseconds()), passed, ceiling
			best.Replay.Unsteady, best.Replay.Paced = unsteady, paced
			return best, nil
		}
	}
}

// try runs one trial. It first compacts temporary members, so that the trial has the room of those before it.
func (t *target) try(ctx context.Context, w builtin.Workload, speed float64) (run Run, meets bool, err error) {
	if t.started != nil {
		err = t.session.Compact(ctx)
	}
	if err != nil {
		return run, false, err
	}
	t.spec.Speed = speed
	run, err = t.run(ctx, w, 1)
	if err != nil {
		return run, false, err
	}
	meets = t.meets(run)
	term.NewWriter(t.Stderr).Linef("speed %g: %.0f ops/s, p99 %s, %d failed: %s", speed, run.Rate, span(run.P99), run.Failed,
		map[bool]string{true: "passes", false: "fails"}[meets])
	return run, meets, nil
}

func twoDigits(n float64) float64 {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(n, 'g', 2, 64), 64) // it reads what it has written
	return rounded
}

// replayTable compares a run with its recording, as far as the metrics allow.
func replayTable(r *recording.Recording, run Run) term.Table {
	t := term.Table{Head: []string{"per second", "recorded", "replayed", "ratio"}, Keys: 1}
	row := func(name string, recorded, replayed float64) {
		if recorded > 0 {
			t.Rows = append(t.Rows, []string{name, chart.Number(recorded), chart.Number(replayed), fmt.Sprintf("%.2f", replayed/recorded)})
		}
	}
	row("writes", float64(len(r.Writes))/r.Seconds, run.Replay.Traffic.Writes)
	row("KiB written", float64(r.WrittenBytes)/1024/r.Seconds, run.Replay.Traffic.Bytes/1024)
	if r.Rates != nil {
		row("watch events", r.Share*r.Rates.Events, run.Replay.Traffic.Events)
	}
	if r.Rates != nil && !r.Partial && run.CPU > 0 {
		row("server CPU ms", 1000*r.Rates.CPU, run.CPU*run.Rate/1000)
	}
	return t
}

func (r *StageResults) printReplay(w *term.Writer, recorded *recording.Recording, before *StageResults) {
	w.Linef("")
	w.Table(replayTable(recorded, r.Run))
	if table, note := r.recordedPace(before); table.Rows != nil {
		w.Linef("")
		w.Table(table)
		w.Linef("%s", note)
	} else if before != nil && !r.searched() {
		w.Linef("One run of each cannot tell a small change from noise. --speed max repeats the recorded speed, and can.")
	}
	if sentence := r.growth(before); sentence != "" {
		w.Linef("\n%s", sentence)
	}
}
