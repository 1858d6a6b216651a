package tracing

import (
	"strings"
	"time"

	"google.golang.org/grpc/codes"
)

// Trip is what the member that a client has called keeps of one request while it is on its way: a few times and
// numbers in the handler's own memory, written as they come up. Times are Clock's, 0 where the request never came.
// What happened on the way between them stands in the Trails, under Term and Index, Round and Revision.
type Trip struct {
	Method  string // "/etcdserverpb.KV/Put"; of the revocations that a member makes itself "lease.revoke"
	Context Context
	State   string // the client's W3C tracestate header, not yet validated
	Client  string // remote address
	User    string // empty without auth
	// Certificate is the common name of the client's certificate, if it has one.
	Certificate string
	Lease       int64 // that a "lease.revoke" ends: its Expire stamp says when that ran out; 0 for all others

	Arrived int64 // its handler begins, or the transport first holds it back; see also Received
	Ended   int64 // its answer is given to the transport

	Gates   *GateWait // nil unless it waited at a gate
	Noticed int64     // the value of Arrived before Received changed it, or 0

	// Of a request with a password.
	Hashing int64 // it began to wait for its turn to hash
	Hashed  int64 // the hash was computed or checked

	// Of a proposal.
	Queued int64  // it has its place and goes into propose's mailbox
	Taken  int64  // propose took it out
	Handed int64  // propose cut its batch and handed it to replicate, whose mailbox may have been full
	Done   int64  // the waiter has its result
	Depth  int32  // requests that propose found waiting, this one included
	Term   uint64 // of its entry, 0 when its outcome is not known
	Index  uint64
	// Proposal is the ID of a request that has no outcome. It finds its entry.
	Proposal   uint64
	Unappended bool   // it ended before it reached this member's log
	Leader     uint64 // to which it was then forwarded; 0 on the leader

	// Compacted is when a physical compaction stopped waiting for the removal of the history.
	Compacted int64

	// Of a linearizable read.
	Joined    int64  // it joined a round
	Asked     int64  // replicate was asked for the round's read index
	Confirmed int64  // the read index came
	Published int64  // the view was new enough
	Round     uint64 // number of the round, 0 if none was asked
	ReadIndex uint64
	Gap       uint64 // how far the published view was behind ReadIndex when that came

	// Of a read, and of every answer.
	Admitted int64 // it has its share of the read budget
	Read     int64 // the view was read and the answer encoded
	Revision int64 // of the answer's header
	Bytes    int64 // of the request and the answer

	// Conflict is set for a transaction that went through the log, and whose comparison failed.
	Conflict bool

	// Work is the time that the member spent reading or applying this request itself.
	Work time.Duration

	Code  uint32 // of the gRPC status, 0 for OK
	Error string // the message of that status
	// Deadline is the client's, for a request that ended with an error; 0 if it has none.
	Deadline int64

	Waits  bool    // its duration depends on clients, as that of a stream or a lock does: it is never slow
	Step   bool    // it is a step of a sampled call, and its span is named after its Operation
	Nested bool    // it is a step of any call, which returns its error to the client
	Phases *Phases // of a lease request; nil for others

	// Asker is asked what the request is when it is told of, before Finish returns; nil for those that etcd has no span of.
	Asker Asker
}

// Received moves Arrived back to when the request had reached the machine, if the member was clearly late to read it.
// A time of 0 is unknown.
func (t *Trip) Received(at int64) {
	const lateMin = int64(20 * time.Millisecond)
	if at > 0 && t.Arrived-at >= lateMin {
		t.Noticed, t.Arrived = t.Arrived, at
	}
}

// Rearrive times a request from now, after a delay that was intended.
func (t *Trip) Rearrive() { t.Noticed, t.Arrived = 0, Clock() }

// Failed reports whether a request ended with a server error. A wait that reaches the client's deadline is none.
func (t *Trip) Failed() bool {
	return ServerFault(t.Code) && (!t.Waits || codes.Code(t.Code) != codes.DeadlineExceeded)
}

// ServerFault says whether a gRPC status is not the client's own doing.
func ServerFault(code uint32) bool {
	switch codes.Code(code) {
	case codes.Unknown, codes.DeadlineExceeded, codes.ResourceExhausted, codes.Aborted, codes.Internal, codes.Unavailable,
		codes.DataLoss:
		return true
	}
	return false
}

// Interrupted reports whether a request ended while it was still waiting: by a timeout, a cancellation or the loss of
// the leader. A prompt refusal has the same code as the server's timeout.
func (t *Trip) Interrupted() bool {
	code := codes.Code(t.Code)
	if code == codes.Unavailable {
		const refusalMax = int64(100 * time.Millisecond)
		return t.Queued != 0 || t.Joined != 0 || t.Gates != nil || t.Ended-t.Arrived > refusalMax
	}
	return code == codes.Canceled || code == codes.DeadlineExceeded
}

// ChangesMembers reports whether the request became a membership entry, which cannot carry a trace context.
func (t *Trip) ChangesMembers() bool {
	return t.Index != 0 && strings.HasPrefix(t.Method, "/etcdserverpb.Cluster/")
}

// Operation is what a request asks for, as etcd's spans tell it: "put" and its key.
//
// Rule: contract/operations.md section 5.
type Operation struct {
	Name  string // empty for none
	Attrs []Attr
}

// Asker knows the request that a Trip is of.
type Asker interface{ Operation() Operation }
