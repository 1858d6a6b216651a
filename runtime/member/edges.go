package member

import (
	"slices"

	"sluice/runtime"
)

// Edges returns the edges of every stage and worker, as declared in the table that Start runs. The tests fail on a
// blocking send that is not declared.
func Edges() []runtime.Edge {
	var edges []runtime.Edge
	for _, l := range slices.Concat([]loop{callers()}, stageLoops(), workerLoops(), networkLoops()) {
		for _, e := range l.sends {
			e.From = l.name
			edges = append(edges, e)
		}
	}
	return edges
}
