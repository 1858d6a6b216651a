package propose

import (
	"math"
	"slices"
	"time"

	"sluice/tracing"
)

// barrier is the state of all read barriers: no goroutine, channel or clock.
//
// Reads that wait join the newest round. A round is asked of raft with a number; numbers grow, and the
// read index that raft confirms for a number is good for every round up to it, since those began earlier.
// So one answer finishes all that wait, and several rounds may be on their way at once. Without a leader
// rounds pile up unasked, one per tick, so that each read has its own whole timeout; the first leader is
// asked once for all of them.
//
// No number is sent twice, so a retry gets a new one. A leader on raft 3.6 matches heartbeat responses by
// the number: a delayed response would confirm the retry, and every read that was queued before it.
//
// Example: reads A and B join round 1, which is asked; C joins round 2, asked while 1 is on its way. The
// answer (2, index 40) comes first: A, B and C read once a view of at least 40 is published.
type barrier struct {
	timeout   time.Duration
	rounds    []*round // oldest first; only the last may still be joined
	joinable  bool
	onTheWay  int      // numbers of unconfirmed rounds; retries do not count
	sent      []uint64 // ascending: the numbers that would confirm a round, including retries
	retry     bool     // the next ask sends a number even without a new round
	askedAt   int64    // when the newest number was sent
	published uint64
	standing  Standing

	slow, failed int // rounds asked again or timed out; rounds that ended with an error; since last taken
}

// round is one batch of reads. done is closed by the shell when the core hands the round back; err is set
// before.
type round struct {
	number    uint64 // 0 until asked
	reads     int
	leader    uint64 // who was asked
	deadline  int64
	index     uint64
	confirmed bool
	done      chan struct{}
	err       error
	passage   roundPassage
}

// roundPassage is what the trips of a round's reads say of it; 0 is what has not happened.
type roundPassage struct {
	asked, confirmed, published int64
	gap                         uint64 // entries that the published view was behind the read index when that came
}

// fill writes what is known of r into trip, which may be nil. Only for readers of a round that is done.
func (r *round) fill(trip *tracing.Trip) {
	if trip == nil {
		return
	}
	p := &r.passage
	trip.Round, trip.ReadIndex, trip.Gap = r.number, r.index, p.gap
	trip.Asked, trip.Confirmed, trip.Published = p.asked, p.confirmed, p.published
}

const (
	roundsMax  = 8                      // numbers on their way
	roundRetry = 500 * time.Millisecond // after which raft is asked again
)

// join returns the round for a read that begins now. first says that the round is new: raft must be asked.
// done makes the channel of a new round.
func (b *barrier) join(now int64, done func() chan struct{}) (r *round, first bool) {
	if b.joinable {
		r = b.rounds[len(b.rounds)-1]
		r.reads++
		return r, false
	}
	r = &round{reads: 1, deadline: now + int64(b.timeout), done: done()}
	b.rounds, b.joinable = append(b.rounds, r), true
	return r, true
}

// ask returns the next number to send to raft, or 0, and how many new reads it serves. number generates it. A new round
// replaces a retry, because a read index also serves all earlier rounds.
func (b *barrier) ask(now int64, number func() uint64) (round uint64, reads int) {
	n := len(b.rounds)
	fresh := n > 0 && b.rounds[n-1].number == 0 && b.onTheWay < roundsMax
	retry := b.retry && b.onTheWay > 0
	b.retry = false
	if b.standing.Leader == 0 || !fresh && !retry {
		return 0, 0
	}
	round, b.askedAt = number(), now
	b.sent = append(b.sent, round)
	if !fresh {
		return round, 0
	}
	b.joinable = false
	b.onTheWay++
	for i := n - 1; i >= 0 && b.rounds[i].number == 0; i-- {
		b.rounds[i].number, b.rounds[i].leader, b.rounds[i].passage.asked = round, b.standing.Leader, now
		reads += b.rounds[i].reads
	}
	return round, reads
}

// confirm takes raft's read index, which came at now, for all rounds up to number, and appends those that are
// finished to out. A number that was not sent is ignored: it may be a response to the previous process.
func (b *barrier) confirm(number, index uint64, now int64, out []*round) []*round {
	if !slices.Contains(b.sent, number) {
		return out
	}
	for _, r := range b.rounds {
		if r.number == 0 || r.number > number {
			break
		}
		if !r.confirmed {
			r.number = number // the leader's timestamps are filed under this one
			r.confirmed, r.index, r.passage.confirmed = true, index, now
			r.passage.gap = index - min(index, b.published)
		}
	}
	return b.finished(out)
}

// publish takes the index of a published view.
func (b *barrier) publish(index uint64, out []*round) []*round {
	b.published = max(b.published, index)
	return b.finished(out)
}

func (b *barrier) finished(out []*round) []*round {
	return b.remove(out, func(r *round) bool { return r.confirmed && r.index <= b.published })
}

// stand takes a new standing. It schedules a retry if the leader is only now able to respond.
// Rounds that another leader was asked for fail, as etcd's do: clients try again.
func (b *barrier) stand(st Standing, out []*round) (failed []*round) {
	was := b.standing
	b.standing = st
	if st.Leader != 0 {
		out = b.fail(out, ErrLeaderChanged, func(r *round) bool {
			return r.number != 0 && !r.confirmed && r.leader != st.Leader
		})
	}
	if st.CommittedTerm == st.Term && (was.CommittedTerm != st.Term || was.Leader != st.Leader) && b.onTheWay > 0 {
		b.retry = true
	}
	return out
}

// tick fails the rounds that have timed out. If it schedules a retry, again is the number that got no response.
func (b *barrier) tick(now int64, out []*round) (failed []*round, again uint64) {
	before := len(out)
	out = b.fail(out, ErrTimeout, func(r *round) bool { return r.deadline <= now })
	b.slow += len(out) - before
	if n := len(b.rounds); n > 0 && b.rounds[n-1].number == 0 {
		b.joinable = false // who comes after the tick has a later deadline
	}
	if b.onTheWay > 0 && b.standing.Leader != 0 && now-b.askedAt >= int64(roundRetry) {
		b.askedAt = now
		b.slow++
		b.retry, again = true, b.sent[len(b.sent)-1]
	}
	return out, again
}

// stop fails all rounds.
func (b *barrier) stop(out []*round) []*round {
	return b.fail(out, ErrStopped, func(*round) bool { return true })
}

func (b *barrier) fail(out []*round, err error, which func(*round) bool) []*round {
	before := len(out)
	out = b.remove(out, which)
	for _, r := range out[before:] {
		r.err = err
	}
	b.failed += len(out) - before
	return out
}

// remove takes the rounds out that which names, and counts anew what is on its way.
func (b *barrier) remove(out []*round, which func(*round) bool) []*round {
	if len(b.rounds) == 0 {
		return out
	}
	open := b.rounds[len(b.rounds)-1]
	rest := b.rounds[:0]
	b.onTheWay = 0
	last, oldest := uint64(0), uint64(math.MaxUint64)
	for _, r := range b.rounds {
		if which(r) {
			out = append(out, r)
			if r == open {
				b.joinable = false
			}
			continue
		}
		if r.number != 0 && r.number != last && !r.confirmed {
			last, oldest = r.number, min(oldest, r.number)
			b.onTheWay++
		}
		rest = append(rest, r)
	}
	clear(b.rounds[len(rest):])
	b.rounds = rest
	b.sent = slices.DeleteFunc(b.sent, func(number uint64) bool { return number < oldest })
	return out
}
