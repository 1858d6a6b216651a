package propose

import (
	"context"

	"sluice/stages/wire"
)

// cell carries one request's state to the loop and its outcome back. It has one owner at a time: the caller until it
// registers the cell, then the loop until it signals done, then the caller again. Cells are reused, so every message
// after the registration names the request by its ID.
type cell struct {
	// Fixed while registered.
	id       uint64
	started  int64
	deadline int64         // 0: none
	done     chan struct{} // capacity 1

	position int                // in registry.cells
	abort    context.CancelFunc // ends the caller's wait for room in a lane; may be nil
	handed   bool               // given to raft: the request may take effect
	term     uint64             // in which it was last given to raft; 0: never
	leader   uint64             // of that term
	inflight int64              // its part of registry.inflight
	passage  passage
	result   wire.Result
	err      error

	// failsSoon marks a login, whose caller repeats it, and a membership change, which has no deadline; see orphans.
	failsSoon bool

	// Needed if replicate rejects the request.
	lane      Lane
	from      string
	weight    int64
	withdrawn error // why the caller left while the outcome was open; see AwaitOutcome
}

// passage holds the trace stamps of a request's latest pass through the loop.
type passage struct {
	taken  int64 // when it left its lane
	handed int64 // when its batch was cut
	depth  int32 // requests found in the lane, including this one
}

// registry holds the requests whose callers wait for an outcome. It belongs to the loop.
type registry struct {
	byID  map[uint64]*cell
	cells []*cell // the same cells, for scans in a reproducible order
	ids   *idSet  // the keys of byID, published
	// inflight is the size in bytes of the registered requests that were given to raft. A withdrawn request stops
	// counting although it may still commit: raft's own limits cover it.
	inflight int64
}

func newRegistry(size int) registry {
	return registry{byID: make(map[uint64]*cell), ids: newIDSet(size)}
}

func (r *registry) add(c *cell) {
	c.position = len(r.cells)
	r.cells = append(r.cells, c)
	r.byID[c.id] = c
	r.ids.add(c.id)
}

// complete returns the cell of request id to its caller with an outcome. It ignores an ID that is not registered, so
// the first outcome wins.
func (r *registry) complete(id uint64, result wire.Result, err error) {
	c := r.byID[id]
	if c == nil {
		return
	}
	last := len(r.cells) - 1
	r.cells[last].position = c.position
	r.cells[c.position] = r.cells[last]
	r.cells[last] = nil
	r.cells = r.cells[:last]
	delete(r.byID, id)
	r.ids.remove(id)
	r.inflight -= c.inflight

	c.result, c.err = result, err
	if c.abort != nil {
		c.abort()
	}
	c.done <- struct{}{}
}

func (r *registry) fail(id uint64, err error) { r.complete(id, wire.Result{}, err) }

// abortOnOutcome calls abort as soon as request id has an outcome.
func (r *registry) abortOnOutcome(id uint64, abort context.CancelFunc) {
	if c := r.byID[id]; c != nil {
		c.abort = abort
	} else {
		abort()
	}
}

// hand marks req as given to raft. It returns false if req already has an outcome and must not be proposed.
func (r *registry) hand(req request, st Standing, now int64) bool {
	c := r.byID[req.id]
	if c == nil {
		return false
	}
	c.handed, c.term, c.leader, c.inflight = true, st.Term, st.Leader, int64(req.bytes())
	c.failsSoon = c.failsSoon || req.login || req.conf()
	c.lane, c.from, c.weight = req.lane, req.from, req.weight
	c.passage = passage{taken: req.taken, handed: now, depth: req.depth}
	r.inflight += c.inflight
	return true
}

func (r *registry) isHanded(id uint64) bool {
	c := r.byID[id]
	return c != nil && c.handed
}

// unhand undoes hand for a request that can never be committed. It returns nil unless the request was with raft.
func (r *registry) unhand(id uint64) *cell {
	if !r.isHanded(id) {
		return nil
	}
	c := r.byID[id]
	r.inflight -= c.inflight
	c.handed, c.inflight = false, 0
	return c
}

// expire fails the requests whose deadline has passed.
func (r *registry) expire(now int64, o *outlook) {
	r.each(func(c *cell) {
		if c.deadline != 0 && c.deadline <= now {
			r.fail(c.id, o.timeout(now, c.started, c.term != 0))
		}
	})
}

// failIf fails the matching requests with err.
func (r *registry) failIf(err error, match func(*cell) bool) {
	r.each(func(c *cell) {
		if match(c) {
			r.fail(c.id, err)
		}
	})
}

// each visits every cell. It runs backwards, so visit may complete the cell that it is given.
func (r *registry) each(visit func(*cell)) {
	for i := len(r.cells) - 1; i >= 0; i-- {
		visit(r.cells[i])
	}
}
