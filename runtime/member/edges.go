package member

import (
	"slices"

	"sluice/mailbox"
)

// Edge is one way from a stage to a mailbox of another.
type Edge struct {
	From, To string // stages or workers, named as in profiles; "rpc" is every caller of a Member
	What     string
	Full     mailbox.Full
	// Reserved says that room is held before what it answers was sent: such an edge never waits, and flows
	// back without closing a circle of waiting.
	Reserved bool
}

// Edges returns the edges of every stage and worker, as declared in the table that Start runs. The tests fail on a
// blocking send that is not declared. The main edges are:
//
//	                                     network ◀──▶ the other members
//	                                        │  ▲
//	                                        ▼  │
//	rpc ──requests──▶ propose ──batches──▶ replicate ══credits══▶ persist
//	                     ▲                     │  ▲ ◀──reserved acks──┘
//	                     │                     │  └─────reserved acks─┐
//	                     │                     ╚═══credits══▶ apply ──┤
//	                     └────────────results──────────────────┘     ├──▶ watch ──▶ streams
//	                                                                  ├──▶ expire
//	                                                                  └──▶ backend
//
// Double lines are sends with credits: replicate keeps what it has no credit for, and never waits.
func Edges() []Edge {
	var edges []Edge
	for _, l := range slices.Concat([]loop{callers()}, stageLoops(), workerLoops(), networkLoops()) {
		for _, e := range l.sends {
			e.From = l.name
			edges = append(edges, e)
		}
	}
	return edges
}
