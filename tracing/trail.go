package tracing

import (
	"time"

	stamps "sluice/tracing/internal/stamp"
)

// Stamp records one batch's passage through a stage.
type Stamp = stamps.Stamp

// Trail is a bounded ring of recent stamps.
type Trail = stamps.Trail

// TrailBytes is the default size of a Trail.
const TrailBytes = stamps.TrailBytes

// NewTrail returns a Trail of at most this many bytes; 0 means TrailBytes.
func NewTrail(bytes int) *Trail { return stamps.NewTrail(bytes) }

var base = time.Now()

// Clock returns monotonic nanoseconds since the process started: the time of every Stamp.
func Clock() int64 { return int64(time.Since(base)) }

// Trails are those of one member. A nil one is not recorded. All times are Clock's.
type Trails struct {
	Append  *Trail // replicate: entries put into this member's log. In: the turn began, Out: handed to persist and peers. Peer: the leader they came from, 0 on the leader
	Persist *Trail // persist: entries made durable. In: taken, Out: acknowledged; Write and Sync lie in between
	Commit  *Trail // replicate: indexes that this member learned to be committed. In: the last one before, Out: now
	// Ack is of replicate on a leader: a follower, Peer, says that it has stored what it had not at its last ack. In:
	// the last message of any kind from it before, Out: this one. Write: the longest time in which nothing came from it
	// since its last ack, Sync: how long that had been over at Out.
	Ack    *Trail
	Apply  *Trail // apply: committed entries applied. In: taken, Out: results and events handed on
	Flush  *Trail // backend: Last is the index that a commit of the database made durable. First is 1: it covers all before. Sync: pages written and waited for, Write: all before that
	Round  *Trail // replicate: First and Last are the number of a read round. In: asked of raft here, Out: its index confirmed. Peer: who asked, 0 this member
	Watch  *Trail // watch: First to Last are revisions. In: events taken, Out: handed to the streams
	Sent   *Trail // watch streams: First to Last are revisions. In: queued for the stream, Out: given to the transport
	Expire *Trail // expire: First and Last are a lease id. In: it ran out, Out: the revocation left
	// Heartbeat is of replicate on a follower: First to Last number the heartbeats of Term that asked for read rounds.
	// In: the turn began, Out: the answers were handed to the leader's queue. Peer: the leader.
	Heartbeat *Trail
}

// NewTrails returns a full set, each of at most this many bytes; 0 means TrailBytes.
func NewTrails(bytes int) *Trails {
	t := func() *Trail { return NewTrail(bytes) }
	return &Trails{
		Append: t(), Persist: t(), Commit: t(), Ack: t(), Apply: t(), Flush: t(), Round: t(), Watch: t(), Sent: t(), Expire: t(),
		Heartbeat: t(),
	}
}
