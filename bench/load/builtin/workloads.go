package builtin

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/load/recording"
)

// keyOverhead is a generous estimate of the database space of one revision, apart from its value.
const keyOverhead = 200

// Workload is one kind of load.
type Workload struct {
	Name, Summary string

	fills      string               // the collection that must exist before the run; empty for none
	writeShare float64              // the fraction of operations that store a value
	valueBytes int                  // the mean size of those values; 0 if Spec.Size sets it
	recorded   *recording.Recording // of a replay
	prepare    func(ctx context.Context, j *Job) error
}

// Workloads returns all workloads.
func Workloads() []Workload {
	return []Workload{
		{"put", "puts of random keys", "", 1, 0, nil, reads(0)},
		{"get", "linearizable gets of random keys", things, 0, 0, nil, reads(10)},
		{"serializable", "serializable gets of random keys", things, 0, 0, nil, reads(10, clientv3.WithSerializable())},
		{"mixed", "nine gets to one put", things, 0.1, 0, nil, reads(9)},
		{"kubernetes", "conditional updates, gets, lists and leased events, and a watch", pods, 0.6, 0, nil, prepareKubernetes},
		{"apiserver", "the requests, sizes and watches of a real kube-apiserver", "", 0.75, 2500, nil, prepareAPIServer},
		{"watch", "puts that every watcher receives; reports the events and the puts", "", 1, 0, nil, prepareWatch},
	}
}

// SelfSized reports whether the workload chooses its own value sizes, keys and connections.
func (w Workload) SelfSized() bool { return w.valueBytes != 0 }

// ParseWorkloads reads a comma-separated list of names. "all" stands for put, get, kubernetes and watch.
func ParseWorkloads(list string) (chosen []Workload, err error) {
	if list == "all" {
		list = "put,get,kubernetes,watch"
	}
	known := Workloads()
	for name := range strings.SplitSeq(list, ",") {
		i := slices.IndexFunc(known, func(w Workload) bool { return w.Name == name })
		if i < 0 {
			var names []string
			for _, w := range known {
				names = append(names, w.Name)
			}
			return nil, fmt.Errorf("unknown workload %q: choose from %s, fleet, or all", name, strings.Join(names, ", "))
		}
		chosen = append(chosen, known[i])
	}
	return chosen, nil
}

// Growth estimates by how many bytes a run would grow the database. Pages are assumed to be half full.
func (s *Session) Growth(w Workload, spec Spec) float64 {
	writes := w.writeShare * float64(spec.Ops)
	if w.fills != "" && s.revisions[w.fills] == nil {
		writes += float64(spec.Keys)
	}
	growth := 2 * writes * float64(cmp.Or(w.valueBytes, spec.Size)+keyOverhead)
	if w.recorded != nil {
		growth += 2 * burstBytes(w.recorded)
	}
	if r := w.recorded; r != nil && s.exists == nil {
		growth += 2 * float64(r.StoredBytes+keyOverhead*int64(r.StoredKeys))
	}
	return growth
}

const things = "things"

// reads returns a workload in which the given number of operations in ten are gets, and the others puts.
func reads(inTen int, opts ...clientv3.OpOption) func(context.Context, *Job) error {
	return func(_ context.Context, j *Job) error {
		j.operate = func(ctx context.Context, c *clientv3.Client, g *rand.Rand, _ time.Time) (err error) {
			key := j.session.key(things, g.IntN(j.spec.Keys))
			if g.IntN(10) < inTen {
				_, err = c.Get(ctx, key, opts...)
			} else {
				_, err = c.Put(ctx, key, j.value)
			}
			return err
		}
		return nil
	}
}
