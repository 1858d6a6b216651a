package gateway

import (
	"cmp"
	"slices"
	"sync"
)

// endpoint is an address of the cluster.
type endpoint struct {
	address          string // fixed
	priority, weight uint16 // fixed; a smaller priority comes first

	failed bool    // at the last dial
	credit float64 // of smooth weighted round robin
}

// endpoints chooses where a connection goes. Those who connect and the one who tries failed endpoints again use it.
type endpoints struct {
	mu   sync.Mutex // guards what follows, and the endpoints in it
	list []*endpoint
}

// order returns the endpoints in the order in which a new connection tries them: by priority, then in rotation by
// weight. Those that failed come last, so that a cluster that is back is found at once. Open connections do not count,
// because a member that cannot serve has the fewest.
func (e *endpoints) order() []*endpoint {
	e.mu.Lock()
	defer e.mu.Unlock()
	sorted := slices.Clone(e.list)
	slices.SortStableFunc(sorted, func(a, b *endpoint) int {
		if a.failed != b.failed {
			if b.failed {
				return -1
			}
			return 1
		}
		return cmp.Or(cmp.Compare(a.priority, b.priority), cmp.Compare(b.credit+b.share(), a.credit+a.share()))
	})
	for _, p := range sorted {
		if first := sorted[0]; !p.failed && p.priority == first.priority {
			p.credit += p.share()
			first.credit -= p.share()
		}
	}
	return sorted
}

// share is the endpoint's weight. Weight 0 is next to none (RFC 2782).
func (p *endpoint) share() float64 { return max(float64(p.weight), 0.01) }

// connected notes a connection to p. It says whether p had failed before.
func (e *endpoints) connected(p *endpoint) (back bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	back, p.failed = p.failed, false
	return back
}

// fail notes that p does not answer. It says whether that is news.
func (e *endpoints) fail(p *endpoint) (news bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	news, p.failed = !p.failed, true
	return news
}

func (e *endpoints) revive(p *endpoint) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p.failed = false
}

func (e *endpoints) failures() (failed []*endpoint) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, p := range e.list {
		if p.failed {
			failed = append(failed, p)
		}
	}
	return failed
}
