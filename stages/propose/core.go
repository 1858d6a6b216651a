package propose

import (
	"cmp"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/mailbox"
	"sluice/tracing"
)

// request is one message of a lane.
type request struct {
	id    uint64
	entry *raftpb.Entry
	lane  Lane   // set when it is taken
	waits bool   // somebody waits for the result: propose it only as long as that is so
	login bool   // see cell.failsSoon
	depth int32  // requests that were found waiting when it was taken, this one included
	term  uint64 // propose it only as long as this member leads in term; 0: whoever leads
	taken int64  // clock when it was taken out of its mailbox
	from  string // who takes turns in the client lane: the user, else the address of the connection, or a Share
	// weight is that of from's turns, in percent; 0 is that of others
	weight int64
	trip   *tracing.Trip // of a request from SubmitAs; may be nil
}

func (r request) bytes() int { return len(r.entry.GetData()) }

func (r request) conf() bool { return r.entry.GetType() == raftpb.EntryConfChange }

const (
	batchBytesMax = 1 << 20 // of one batch, at the start
	batchCountMax = 4096
	// flightBytes is Limits.FlightBytes at the start: what a disk of 100 MB/s writes in about 5 ms, for which the next to
	// come waits. Twice and four times as much made no flood of large values faster, and none of small ones cheaper.
	flightBytes = 512 << 10
	// smallPart is the part of FlightBytes up to which a request is small.
	smallPart = 64
	// turnQuantum is what a client may hand over in its turn, in bytes; each request costs requestCost besides. Where
	// requests cost more than this, the last to be served waits for several rounds of all.
	turnQuantum = 128 << 10
	// quantumMin bounds the steps that fair queuing takes for one large request.
	quantumMin  = 2 << 10
	requestCost = 256
	// clientsRoom is how many times the client mailbox's limits may wait in turn.
	clientsRoom = 4
)

// core decides what is handed to raft next: no goroutine, channel or clock.
type core struct {
	limits   *Limits // in force in this turn
	standing Standing
	backlog  int64
	window   window
	elected  int64 // clock when the present leader was first seen, 0 for none

	// Taken from the mailboxes, not yet handed over: in the client lane the clients take turns.
	system      queue
	clients     *mailbox.Turns[string, request]
	clientBytes int64
	aloft       int64  // bytes handed over that have no outcome yet
	held        int64  // the client lane waits until fewer bytes than this are; 0: it does not wait
	stopped     hold   // the limit that ended the last batch of the client lane
	last        string // whose request of the client lane went last
	ending      bool   // it waits for nothing more: the stage is being closed

	// conf waits for the one outstanding conf change, which confID names; it is given up when its outcome
	// can no longer arrive or is past waiting for.
	conf      queue
	confID    uint64
	confSince int64
}

// queue is a FIFO that keeps its array.
type queue struct {
	items []request
	head  int
}

func (q *queue) len() int { return len(q.items) - q.head }

func (q *queue) front() *request { return &q.items[q.head] }

func (q *queue) pop() request {
	r := q.items[q.head]
	q.items[q.head] = request{}
	q.head++
	if q.head == len(q.items) {
		q.items, q.head = q.items[:0], 0
	}
	return r
}

// backlogOf is the backlog up to which a lane is drained; the system lane has an eighth of its own on top.
func (x *Limits) backlogOf(l Lane) int64 {
	if l == System {
		return x.UncommittedBytes + x.UncommittedBytes/8
	}
	return x.UncommittedBytes
}

// setLimits puts new limits in force. A turn shrinks with FlightBytes: if it lasted for many round trips, the other
// clients' requests would time out.
func (c *core) setLimits(l *Limits) {
	c.limits = l
	c.clients.SetQuantum(min(max(l.FlightBytes/4, quantumMin), turnQuantum))
}

// open says whether a lane may be drained now.
func (c *core) open(l Lane) bool { return c.standing.Leader != 0 && c.backlog <= c.limits.backlogOf(l) }

// stand takes a new standing. A conf change whose term has passed is forgotten once the new term has
// committed: all that could still bring its outcome is committed by then.
func (c *core) stand(st Standing, now int64) {
	if st.Leader != 0 && (st.Leader != c.standing.Leader || st.Term != c.standing.Term) {
		c.elected = now
	}
	if st.CommittedTerm != c.standing.CommittedTerm && st.CommittedTerm == st.Term && c.standing.CommittedTerm != 0 {
		c.confID = 0
	}
	c.standing = st
}

// add queues what was taken from a lane's mailbox at now.
func (c *core) add(l Lane, taken []request, now int64) {
	for _, r := range taken {
		r.lane, r.taken, r.depth = l, now, int32(len(taken))
		c.push(r)
	}
}

func (c *core) push(r request) {
	switch {
	case r.conf():
		c.conf.items = append(c.conf.items, r)
	case r.lane == System:
		c.system.items = append(c.system.items, r)
	default:
		n := int64(r.bytes())
		c.clients.Push(r.from, cmp.Or(r.weight, mailbox.WeightOne), n+requestCost, r)
		c.clientBytes += n
	}
}

// waiting is how many requests of a lane were taken and not handed over.
func (c *core) waiting(l Lane) int {
	if l == System {
		return c.system.len()
	}
	return c.clients.Len()
}

// roomy says whether more of a lane may be taken out of its mailbox, which tells its limits. Clients take turns among
// what was taken, so that a flood must not fill it.
func (c *core) roomy(l Lane, limits func() (messages int, bytesMax int64)) bool {
	if l == System {
		return c.system.len() == 0
	}
	messages, bytesMax := limits()
	return c.clients.Len() < clientsRoom*messages && c.clientBytes < clientsRoom*bytesMax
}

func (c *core) front(l Lane) *request {
	if l == System {
		return c.system.front()
	}
	r, _ := c.clients.Next()
	return r
}

func (c *core) take(l Lane) request {
	if l == System {
		return c.system.pop()
	}
	r := c.clients.Take()
	c.last = r.from
	c.clientBytes -= int64(r.bytes())
	return r
}

// crowded says whether clients that take turns must wait before r, the next, goes, behind the batch that is being cut:
// what is on its way cannot be overtaken, and the next to come would wait behind it.
func (c *core) crowded(batch int64, r *request) bool {
	aloft := c.aloft + batch
	return !c.ending && aloft > 0 && aloft+int64(r.bytes()) > c.room(r)
}

// room is how many bytes may be on their way with r, the next, among them. A small request of a client that does not
// use up its turns finds FlightBytes more: it does not wait for a flood's to land, only behind them on the disk, which
// halves its way and costs the flood next to nothing.
//
// A client is alone if no other waits and the previous request was its own. It delays nobody, so only memory limits it.
// The backlog cannot do that on a follower, where it omits forwarded proposals until the leader has sent them back.
func (c *core) room(r *request) int64 {
	limit := c.window.bytes(c.limits)
	if c.window.draining(c.limits) { // a flood's queued requests can all be one client's, which then looks alone
		return limit
	}
	if int64(r.bytes()) <= c.limits.FlightBytes/smallPart && c.clients.Begins() {
		limit += c.limits.FlightBytes
	}
	if c.clients.Queues() <= 1 && r.from == c.last {
		return max(limit, c.limits.UncommittedBytes)
	}
	return limit
}

// until is how many bytes must not be reached by what is on its way before r, the next, is worth another look: it has
// room then, and where it is small a quarter of the room is free, so that others may go along.
func (c *core) until(r *request) int64 {
	room := c.room(r)
	return max(room-max(room/4, int64(r.bytes())), 0) + 1
}

// next cuts the next batch of a lane; nil when there is none or the lane is closed. hand says whether a
// request is still waited for, and that it leaves now. All requests of a batch have the same term.
func (c *core) next(l Lane, hand func(request) bool) (entries []*raftpb.Entry, bytes int64, term uint64) {
	c.held = 0
	stopped := notHeld
	for c.waiting(l) > 0 && c.open(l) {
		front := c.front(l)
		n := int64(front.bytes())
		if stopped = c.batchLimit(len(entries), bytes+n); stopped != notHeld || len(entries) > 0 && front.term != term {
			break
		}
		if l == Client && c.crowded(bytes, front) {
			c.held, stopped = c.until(front), heldByFlight
			break
		}
		r := c.take(l)
		if !hand(r) || r.term != 0 && !c.leadsIn(r.term) {
			continue
		}
		term = r.term
		if entries == nil {
			entries = make([]*raftpb.Entry, 0, min(c.waiting(l)+1, c.limits.BatchCount))
		}
		entries = append(entries, r.entry)
		bytes += n
	}
	if l == Client {
		c.stopped = stopped
	}
	return entries, bytes, term
}

// batchLimit returns the limit that keeps one more request out of a batch of count requests. bytes includes it.
func (c *core) batchLimit(count int, bytes int64) hold {
	switch {
	case count > 0 && count >= c.limits.BatchCount:
		return heldByBatchCount
	case count > 0 && bytes > c.limits.BatchBytes:
		return heldByBatchBytes
	}
	return notHeld
}

func (c *core) leadsIn(term uint64) bool { return c.standing.Leading && c.standing.Term == term }

// nextConf returns the next conf change when none is outstanding, as a batch of its own.
func (c *core) nextConf(now int64, hand func(request) bool) []*raftpb.Entry {
	for c.conf.len() > 0 && c.confID == 0 && c.open(System) {
		r := c.conf.pop()
		if !hand(r) {
			continue
		}
		c.confID, c.confSince = r.id, now
		return []*raftpb.Entry{r.entry}
	}
	return nil
}

// again puts back a request that raft did not take. A conf change keeps its place at the front.
func (c *core) again(r request) {
	if !r.conf() {
		c.push(r)
		return
	}
	if c.confID == r.id {
		c.confID = 0
	}
	c.conf.items = append([]request{r}, c.conf.items[c.conf.head:]...)
	c.conf.head = 0
}

// confExpired gives up waiting for the outstanding conf change after the request timeout: its entry may be
// lost with a leader, and the next one must not wait for it for ever.
func (c *core) confExpired(now int64, timeout time.Duration) {
	if c.confID != 0 && now-c.confSince > int64(timeout) {
		c.confID = 0
	}
}
