package fleet

import "slices"

// Usage is what the processes used. The members' figures are 0 if they could not be read.
type Usage struct {
	CPU          float64 // seconds, summed over the members
	GeneratorCPU float64 // seconds
	Anonymous    float64 // MiB: the peak of the sum over the members
	Largest      float64 // MiB: the peak of a single member
	// Written to the members' modelled volumes, or to the local device by all its users.
	DeviceOperations, DeviceBytes float64 `json:",omitempty"`
	// Stolen is the CPU seconds that a hypervisor took from the generator's machine.
	Stolen float64 `json:",omitempty"`
}

// PhaseResult is the outcome of one phase. Latencies are in milliseconds, and 0 without such requests.
type PhaseResult struct {
	Name           string
	Began, Seconds float64
	Usage

	Writes               int
	Failed, FailedWrites int    // Failed counts requests of all kinds
	FirstError           string `json:",omitempty"`

	WriteP50, WriteP99, GetP99, WatchP99, PageMax float64
	LateP99                                       float64 // how late the generator sent requests

	Missed []string `json:",omitempty"` // the pass marks that the phase missed
}

// Sample is about one second of a trial. Latencies are those of the requests that completed in it, in milliseconds.
type Sample struct {
	At                          float64 // seconds since the trial began
	WriteP99, WatchP99, PageMax float64
	Failed                      int
	Cores, GeneratorCores       float64
	Anonymous                   float64 // MiB
}

// Trial is the outcome of one model on one store.
type Trial struct {
	Nodes   int
	Phases  []PhaseResult
	Samples []Sample
	// Stopped says why the trial ended before its last phase.
	Stopped string `json:",omitempty"`
	// Bottleneck describes the phase in which the generator limited the result, if there was one.
	Bottleneck string `json:",omitempty"`
}

// Phase returns the first phase with a name, or a zero result.
func (t *Trial) Phase(name string) PhaseResult {
	if i := slices.IndexFunc(t.Phases, func(p PhaseResult) bool { return p.Name == name }); i >= 0 {
		return t.Phases[i]
	}
	return PhaseResult{}
}

// Failure returns the first reason why the trial did not pass, or "" if it passed.
func (t *Trial) Failure() string {
	if t.Stopped != "" {
		return t.Stopped
	}
	for _, p := range t.Phases {
		if len(p.Missed) > 0 {
			return p.Name + ": " + p.Missed[0]
		}
	}
	return ""
}

// PeriodCPU returns the members' CPU seconds in Kubernetes' period, however long the trial's period was: five minutes
// of the steady load, plus what a compaction and each API server's cache check add to it. A phase that did not run
// adds nothing.
func (t *Trial) PeriodCPU() float64 {
	steady := t.Phase(NameSteady)
	if steady.Seconds == 0 {
		return 0
	}
	cores := steady.CPU / steady.Seconds
	added := func(name string) float64 { return max(0, t.Phase(name).CPU-cores*t.Phase(name).Seconds) }
	return cores*Period.Seconds() + added(NameCompaction) + apiServers*added(NameCacheCheck)
}

// Peak returns the highest value of a figure over the phases under load.
func (t *Trial) Peak(of func(PhaseResult) float64) (peak float64) {
	for _, p := range t.Phases {
		if underLoad(p.Name) {
			peak = max(peak, of(p))
		}
	}
	return peak
}

func underLoad(name string) bool { return name != NameFill && name != NameMemberRestart }

// Result is the outcome of one trial, or of a search.
type Result struct {
	Server string `json:",omitempty"` // the first member's version
	Trials []*Trial
	// Unfinished is the trial that an error or an interrupt has ended, if it had begun.
	Unfinished *Trial `json:"-"`
	// Searched is set for a search. Most is then the largest number of nodes that passed, or 0.
	Searched bool `json:",omitempty"`
	Most     int  `json:",omitempty"`
	// Ceiling says what ended a search other than a trial that failed.
	Ceiling string `json:",omitempty"`
	// Notes say how the figures were obtained, or why some are missing.
	Notes []string `json:",omitempty"`
}

// Main returns the only trial, the largest one that passed, or else the last one. Without trials it is empty.
func (r *Result) Main() *Trial {
	for _, t := range slices.Backward(r.Trials) { // a confirmation comes last
		if t.Nodes == r.Most {
			return t
		}
	}
	if len(r.Trials) == 0 {
		return &Trial{}
	}
	return r.Trials[len(r.Trials)-1]
}

// Figure is a number by which results are compared. It is 0 if it was not measured.
type Figure struct {
	Name  string
	Value float64
}

// Figures returns the same list of figures for every search, and another for every single trial.
func (r *Result) Figures() []Figure {
	if r.Searched {
		return []Figure{{"most nodes that pass", float64(r.Most)}}
	}
	t, failed := r.Main(), 0
	for _, p := range t.Phases {
		failed += p.Failed
	}
	return []Figure{
		{"CPU time of one period, s", t.PeriodCPU()},
		{"write p99 in the steady load, ms", t.Phase(NameSteady).WriteP99},
		{"time of a cache check, s", t.Phase(NameCacheCheck).Seconds},
		{"time of a compaction, s", t.Phase(NameCompaction).Seconds},
		{"anonymous memory in the steady load, MiB", t.Phase(NameSteady).Anonymous},
		{"peak anonymous memory under load, MiB", t.Peak(func(p PhaseResult) float64 { return p.Anonymous })},
		{"time of an API server restart, s", t.Phase(NameAPIRestart).Seconds},
		{"time of a member restart, s", t.Phase(NameMemberRestart).Seconds},
		{"failed requests", float64(failed)},
	}
}

// DiskFigures returns the figures of background jobs and of the device, which only a single trial has.
func (r *Result) DiskFigures(phases []string) (figures []Figure) {
	if r.Searched {
		return nil
	}
	t := r.Main()
	for _, name := range append([]string{NameCompaction}, optionalPhases()...) {
		if slices.Contains(phases, name) {
			figures = append(figures, Figure{"write p99 in " + name + ", ms", t.Phase(name).WriteP99})
		}
	}
	steady := t.Phase(NameSteady)
	return append(figures, Figure{"device operations in the steady load", steady.DeviceOperations},
		Figure{"device MiB in the steady load", steady.DeviceBytes / (1 << 20)})
}
