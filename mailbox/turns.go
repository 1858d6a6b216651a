package mailbox

// Turns says who is next among many who all want a share of one thing, such as the clients of a lane. Each has a queue
// of its own, and queues take turns by a deficit round robin: in its turn a queue spends its quantum, in the cost of
// its items, and pays for a dearer one with its next turns. So whoever sends much gets no more than the others who
// want much, however many items it has waiting.
//
// A queue that begins goes before those that have been waiting, as long as its quantum lasts: whoever sends little is
// served at once, and does not wait for a round of all who send much. It keeps what is left of the quantum when it
// runs empty, and what it owes; it gets a new one only once a round: so nobody gains by sending in pieces.
// Among those that begin, cheap items go before dear ones, up to a quantum for each of these.
//
// All of it costs a small constant per item, and one more step per quantum of a dear one. Nothing is allocated per
// item: nodes and queues are used again. It is not safe for concurrent use.
type Turns[K comparable, T any] struct {
	quantum int64
	n       int
	busy    int   // queues that have items
	cost    int64 // of all items
	queues  map[K]*turnQueue[K]
	// Those that have begun since their last turn, by what their first item costs, and the others.
	cheap, dear, settled turnRing[K]
	passed               int64 // cost of the cheap items that have gone before the first of dear
	turns                int64 // that settled queues have had: as many as there are of them make a round
	nodes                []turnNode[T]
	free                 int32 // first free node, from 1; 0: none
	spare                *turnQueue[K]
}

type turnNode[T any] struct {
	item T
	cost int64
	next int32 // index + 1
}

type turnQueue[K comparable] struct {
	key        K
	head, tail int32 // index + 1 of nodes; 0: empty
	deficit    int64 // what it may still spend; below zero what it has to make up for
	weight     int64 // percent of the quantum
	given      bool  // it has its quantum of this turn
	round      int64 // count of turns from which on a round has passed since its last quantum
	ring       *turnRing[K]
	prev, next *turnQueue[K]
}

// turnRing is a FIFO of queues.
type turnRing[K comparable] struct {
	first, last *turnQueue[K]
	n           int64
}

func (r *turnRing[K]) push(q *turnQueue[K]) {
	q.ring, q.prev, q.next = r, r.last, nil
	if r.last == nil {
		r.first = q
	} else {
		r.last.next = q
	}
	r.last = q
	r.n++
}

// remove takes q out of the ring that it is in.
func (q *turnQueue[K]) remove() {
	r := q.ring
	if q.prev == nil {
		r.first = q.next
	} else {
		q.prev.next = q.next
	}
	if q.next == nil {
		r.last = q.prev
	} else {
		q.next.prev = q.prev
	}
	q.ring, q.prev, q.next = nil, nil, nil
	r.n--
}

// cheapPart is the part of the quantum up to which an item is cheap.
const cheapPart = 16

// WeightOne is the weight of an ordinary queue.
const WeightOne = 100

// NewTurns makes an empty one. quantum is what an ordinary queue may spend in a turn, at least 1.
func NewTurns[K comparable, T any](quantum int64) *Turns[K, T] {
	return &Turns[K, T]{quantum: max(quantum, 1), queues: make(map[K]*turnQueue[K])}
}

// SetQuantum changes the quantum, at least 1, for the turns that begin from now on.
func (t *Turns[K, T]) SetQuantum(quantum int64) { t.quantum = max(quantum, 1) }

// Len is how many items wait.
func (t *Turns[K, T]) Len() int { return t.n }

// Cost is that of all items that wait.
func (t *Turns[K, T]) Cost() int64 { return t.cost }

// Busy is how many queues have items.
func (t *Turns[K, T]) Busy() int { return t.busy }

// Queues is how many have items, or had some since their last turn.
func (t *Turns[K, T]) Queues() int { return len(t.queues) }

// Push adds an item of a cost of at least 1 to the queue of key. weight, at least 1, is that queue's from now on.
func (t *Turns[K, T]) Push(key K, weight, cost int64, item T) {
	q := t.queues[key]
	if q == nil {
		if q = t.spare; q != nil {
			t.spare = q.next
		} else {
			q = new(turnQueue[K])
		}
		*q = turnQueue[K]{key: key, weight: max(weight, 1)}
		t.queues[key] = q
		t.give(q)
		t.begun(cost).push(q)
	} else if q.head == 0 && q.deficit > 0 && q.ring == &t.settled {
		ring := t.begun(cost)
		if ring == &t.cheap && t.turns >= q.round { // it begins so often that it never comes to its own turn
			q.deficit = 0
			t.give(q)
		}
		q.remove()
		ring.push(q)
	}
	q.weight = max(weight, 1)
	at := t.free
	if at == 0 {
		t.nodes = append(t.nodes, turnNode[T]{})
		at = int32(len(t.nodes))
	} else {
		t.free = t.nodes[at-1].next
	}
	t.nodes[at-1] = turnNode[T]{item: item, cost: max(cost, 1)}
	t.cost += t.nodes[at-1].cost
	if q.tail == 0 {
		q.head = at
		t.busy++
	} else {
		t.nodes[q.tail-1].next = at
	}
	q.tail = at
	t.n++
}

// give gives q a quantum.
func (t *Turns[K, T]) give(q *turnQueue[K]) {
	q.deficit += max(t.quantum*q.weight/WeightOne, 1)
	q.round = t.turns + t.settled.n
}

// begun is the ring of a queue that begins with an item of this cost.
func (t *Turns[K, T]) begun(cost int64) *turnRing[K] {
	if cost <= t.quantum/cheapPart {
		return &t.cheap
	}
	return &t.dear
}

// Next returns the item whose turn it is, which stays where it is, and its cost; nil when there is none. It is good
// until the next call.
func (t *Turns[K, T]) Next() (item *T, cost int64) {
	q := t.front()
	if q == nil {
		return nil, 0
	}
	node := &t.nodes[q.head-1]
	return &node.item, node.cost
}

// Begins says whether the queue of Next has begun since its last turn, and has not spent its quantum.
func (t *Turns[K, T]) Begins() bool {
	q := t.front()
	return q != nil && q.ring != &t.settled
}

// front is the queue whose turn it is.
func (t *Turns[K, T]) front() *turnQueue[K] {
	if t.n == 0 {
		return nil
	}
	for {
		q := t.cheap.first
		if t.dear.first != nil && (q == nil || t.passed >= t.quantum) {
			q = t.dear.first
		}
		if q == nil {
			if q = t.settled.first; !q.given && q.head == 0 && q.deficit >= 0 {
				t.turns++
				t.forget(q)
				continue
			}
			if !q.given {
				q.given = true
				t.turns++
				t.give(q)
			}
		}
		if q.head != 0 && q.deficit > 0 {
			if q.ring != &t.cheap || t.begun(t.nodes[q.head-1].cost) == &t.cheap {
				return q
			}
			q.remove()
			t.dear.push(q)
			continue
		}
		q.remove()
		q.given = false
		t.settled.push(q)
	}
}

// Take removes and returns the item of Next. It panics when there is none.
func (t *Turns[K, T]) Take() T {
	q := t.front()
	at := q.head
	node := &t.nodes[at-1]
	item := node.item
	q.deficit -= node.cost
	if t.passed += node.cost; q.ring != &t.cheap || t.dear.first == nil {
		t.passed = 0
	}
	t.unlink(q, 0, at)
	return item
}

// unlink takes the node at a place out of q; before is the place of the one before it, 0 for none.
func (t *Turns[K, T]) unlink(q *turnQueue[K], before, at int32) {
	node := &t.nodes[at-1]
	if before == 0 {
		q.head = node.next
	} else {
		t.nodes[before-1].next = node.next
	}
	if q.tail == at {
		q.tail = before
	}
	if q.head == 0 {
		t.busy--
	}
	t.cost -= node.cost
	*node = turnNode[T]{next: t.free}
	t.free = at
	if t.n--; t.n == 0 {
		t.clear()
	}
}

// Remove takes out the first item of the queue of key that gone says true of, and says whether there was one. It passes
// over those before it.
func (t *Turns[K, T]) Remove(key K, gone func(T) bool) bool {
	q := t.queues[key]
	if q == nil {
		return false
	}
	before := int32(0)
	for at := q.head; at != 0; before, at = at, t.nodes[at-1].next {
		if gone(t.nodes[at-1].item) {
			t.unlink(q, before, at)
			return true
		}
	}
	return false
}

// clear forgets all queues: with nothing waiting nobody has anything to make up for.
func (t *Turns[K, T]) clear() {
	for _, ring := range []*turnRing[K]{&t.cheap, &t.dear, &t.settled} {
		for ring.first != nil {
			t.forget(ring.first)
		}
	}
}

func (t *Turns[K, T]) forget(q *turnQueue[K]) {
	q.remove()
	delete(t.queues, q.key)
	*q = turnQueue[K]{next: t.spare}
	t.spare = q
}
