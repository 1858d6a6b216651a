package measure

import (
	"errors"
	"math"

	"sluice/bench/load/fleet"
)

// What a sweep of the fleet workload compares. Its rate is fixed, so throughput cannot tell settings apart.
const (
	scoreNodes      = "nodes"
	scoreEfficiency = "writes per CPU second"
)

// score returns SweepResults.Score for these options.
func (o *options) score() string {
	switch {
	case o.fleet == nil && o.workloads[0].Name == "watch":
		return scoreWrites
	case o.fleet == nil:
		return ""
	case o.fleet.Search:
		return scoreNodes
	}
	return scoreEfficiency
}

// fleetRun turns a result into a run of a sweep, whose Rate is the score.
func fleetRun(result *fleet.Result, err error) (Run, error) {
	if err != nil {
		return Run{}, err
	}
	t := result.Main()
	steady := t.Phase(fleet.NameSteady)
	run := Run{Workload: fleetName, P50: 1000 * steady.WriteP50, P99: 1000 * steady.WriteP99, Fleet: result}
	switch {
	case result.Searched && result.Most > 0:
		run.Rate = float64(result.Most)
	case result.Searched || t.Stopped != "":
		return run, errors.New(result.Verdict())
	case t.PeriodCPU() == 0 || steady.Writes == 0:
		return run, errors.New("cannot compare: the steady phase had no writes, or the members' CPU time is unknown")
	default:
		run.Rate = float64(steady.Writes) / steady.Seconds * fleet.Period.Seconds() / t.PeriodCPU()
	}
	for _, t := range result.Trials {
		t.Samples = nil // a sweep does not draw them
	}
	return run, nil
}

func fleetMeasures(score string) []measure {
	first := measure{"efficiency", "writes/CPU s", func(r Run) float64 { return r.Rate }}
	if score == scoreNodes {
		first.name, first.unit = "most that pass", "nodes"
	}
	of := func(figure func(*fleet.Trial) float64) func(Run) float64 {
		return func(r Run) float64 {
			if r.Fleet == nil { // from --against with another workload
				return math.NaN()
			}
			return figure(r.Fleet.Main())
		}
	}
	return []measure{
		first,
		{"steady p99", "ms", of(func(t *fleet.Trial) float64 { return t.Phase(fleet.NameSteady).WriteP99 })},
		{"worst p99", "ms", of(func(t *fleet.Trial) float64 {
			return t.Peak(func(p fleet.PhaseResult) float64 { return p.WriteP99 })
		})},
		{"watch p99", "ms", of(func(t *fleet.Trial) float64 {
			return t.Peak(func(p fleet.PhaseResult) float64 { return p.WatchP99 })
		})},
		{"cache check", "s", of(func(t *fleet.Trial) float64 { return t.Phase(fleet.NameCacheCheck).Seconds })},
	}
}

// fleetWarnings returns a line for each run of a sweep that missed a pass mark or was limited by the generator.
func (r *SweepResults) fleetWarnings() (lines []string) {
	for _, p := range r.all() {
		for _, run := range p.Runs {
			if run.Fleet == nil {
				continue
			}
			if t := run.Fleet.Main(); t.Failure() != "" || t.Bottleneck != "" {
				lines = append(lines, r.name(*p)+": "+t.Verdict())
			}
		}
	}
	return lines
}
