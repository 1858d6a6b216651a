package h2

import "container/list"

// fairQueue serves connections in round-robin order, and the claims of each in FIFO order. Unlike mailbox.Turns, it
// removes any claim in constant time: a connection that closes withdraws thousands at once. The zero value is empty.
type fairQueue struct {
	len    int
	order  list.List // of *connQueue, none of them empty
	byConn map[*conn]*connQueue
}

type connQueue struct {
	claims list.List // of *claim
	place  *list.Element
}

func (q *fairQueue) push(cl *claim) {
	own := q.byConn[cl.conn]
	if own == nil {
		if q.byConn == nil {
			q.byConn = map[*conn]*connQueue{}
		}
		own = new(connQueue)
		own.place, q.byConn[cl.conn] = q.order.PushBack(own), own
	}
	cl.queue, cl.place = q, own.claims.PushBack(cl)
	q.len++
}

// heads iterates over the first claim of each connection, in order of service.
func (q *fairQueue) heads(yield func(*claim) bool) {
	for e := q.order.Front(); e != nil; e = e.Next() {
		if !yield(e.Value.(*connQueue).claims.Front().Value.(*claim)) {
			return
		}
	}
}

// take removes a claim that is being served, and moves its connection to the back.
func (q *fairQueue) take(cl *claim) {
	q.order.MoveToBack(q.byConn[cl.conn].place)
	cl.dequeue()
}

// hasOtherThan reports whether a connection other than c is waiting.
func (q *fairQueue) hasOtherThan(c *conn) bool {
	return len(q.byConn) > 1 || len(q.byConn) == 1 && q.byConn[c] == nil
}

// dequeue removes the claim from its queue, if it is in one.
func (cl *claim) dequeue() {
	q := cl.queue
	if q == nil {
		return
	}
	own := q.byConn[cl.conn]
	own.claims.Remove(cl.place)
	if own.claims.Len() == 0 {
		q.order.Remove(own.place)
		delete(q.byConn, cl.conn)
	}
	if cl.wait != nil {
		cl.wait.end()
	}
	cl.queue, cl.place, cl.wait = nil, nil, nil
	q.len--
}
