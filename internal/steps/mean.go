package steps

import "slices"

// Time is the seconds that requests have spent in one step, as in sluice_request_part_seconds_total.
type Time struct {
	Name    string  `json:"name"`
	Waiting float64 `json:"waiting_s"`
	Working float64 `json:"working_s"`
}

// Load is the requests that one member has finished in an interval. Steps is estimated from a sample of them.
type Load struct {
	Count   float64 `json:"n"`
	Seconds float64 `json:"seconds"`
	Steps   []Time  `json:"steps,omitempty"`
}

// Since returns what a load has gained after an earlier reading.
func (l Load) Since(earlier Load) Load {
	gained := Load{Count: l.Count - earlier.Count, Seconds: l.Seconds - earlier.Seconds}
	for _, now := range l.Steps {
		if was := earlier.step(now.Name); now != was {
			gained.Steps = append(gained.Steps, Time{now.Name, now.Waiting - was.Waiting, now.Working - was.Working})
		}
	}
	return gained
}

func (l Load) step(name string) Time {
	if i := slices.IndexFunc(l.Steps, func(t Time) bool { return t.Name == name }); i >= 0 {
		return l.Steps[i]
	}
	return Time{}
}

// Request is the mean request of a cluster.
type Request struct {
	Count  float64 `json:"n"`
	Micros float64 `json:"mean_us"`
	Parts  []Part  `json:"steps"` // in order; they add up to Micros, unless no request has been sampled yet
}

// Part is the mean request's time in one step.
type Part struct {
	Step
	Micros  float64 `json:"mean_us"`
	Waiting float64 `json:"waiting_us"` // the part of Micros before any work began
	// Members are where requests spent that time: the member with the most, and all with at least half as much.
	Members []string `json:"members"`
}

// Mean returns the mean request of the loads, which are by member name, or nil if they have none. The members time
// every request, and the steps of their samples divide that time.
func Mean(loads map[string]Load) *Request {
	var count, seconds, sampled float64
	var names []string
	for _, l := range loads {
		count, seconds = count+l.Count, seconds+l.Seconds
		for _, t := range l.Steps {
			if t.total() > 0 {
				sampled, names = sampled+t.total(), append(names, t.Name)
			}
		}
	}
	if count <= 0 || seconds <= 0 {
		return nil
	}
	r := &Request{Count: count, Micros: 1e6 * seconds / count, Parts: []Part{}}
	slices.SortFunc(names, Compare)
	for _, name := range slices.Compact(names) {
		r.Parts = append(r.Parts, partOf(name, loads, r.Micros/sampled))
	}
	return r
}

func partOf(name string, loads map[string]Load, microsPerSecond float64) Part {
	p, most := Part{Step: Of(name)}, 0.0
	for _, l := range loads {
		t := l.step(name)
		p.Micros += microsPerSecond * t.total()
		p.Waiting += microsPerSecond * t.Waiting
		most = max(most, t.total())
	}
	for member, l := range loads {
		if 2*l.step(name).total() >= most {
			p.Members = append(p.Members, member)
		}
	}
	slices.Sort(p.Members)
	return p
}

func (t Time) total() float64 { return t.Waiting + t.Working }
