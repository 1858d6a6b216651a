package propose

import "sluice/tracing"

// Finisher takes the trip of a request that nobody waits for, once its result has come. It never waits.
type Finisher interface{ Finish(trip *tracing.Trip) }

// submitted holds the trips of proposed requests that have no waiting caller, such as lease revocations. Their results
// may never arrive. It belongs to the loop.
type submitted struct {
	trips map[uint64]*tracing.Trip // by request ID
	order []uint64                 // oldest first; may include IDs of finished trips
	ids   *idSet                   // the keys of trips, published
}

// submittedMax bounds the trips that are kept: the oldest goes first. It is more than expire revokes in a second.
const submittedMax = 2048

func newSubmitted() submitted {
	return submitted{trips: make(map[uint64]*tracing.Trip), ids: newIDSet(submittedMax)}
}

// add stamps the trip of r, which is given to raft at now, and keeps it until the result arrives.
func (s *submitted) add(r request, now int64) {
	if len(s.order) == submittedMax {
		s.take(s.order[0])
	}
	r.trip.Taken, r.trip.Handed, r.trip.Depth = r.taken, now, r.depth
	s.trips[r.id], s.order = r.trip, append(s.order, r.id)
	s.ids.add(r.id)
}

// take removes the trip of a request and returns it, nil if there is none.
func (s *submitted) take(id uint64) *tracing.Trip {
	t := s.trips[id]
	if t == nil {
		return nil
	}
	delete(s.trips, id)
	s.ids.remove(id)
	for len(s.order) > 0 && s.trips[s.order[0]] == nil { // results usually arrive in request order
		s.order = s.order[1:]
	}
	return t
}
