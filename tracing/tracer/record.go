package tracer

import (
	"strconv"
	"time"

	codepb "google.golang.org/genproto/googleapis/rpc/code"

	"sluice/internal/calls"
)

// Record is the verdict on one request that was slow: where its time went, and which stage is to blame. It is a log
// line, and an element of /pipeline.json.
type Record struct {
	At       time.Time     `json:"at"` // when the request arrived
	Method   string        `json:"method"`
	Member   string        `json:"member"` // name of the member that was called
	Client   string        `json:"client"`
	User     string        `json:"user,omitempty"`
	Took     time.Duration `json:"took_ns"`
	Code     string        `json:"code"` // of the gRPC status, "OK"
	Trace    string        `json:"trace,omitempty"`
	URL      string        `json:"trace_url,omitempty"` // of the trace in Jaeger; the status page fills it in
	Term     uint64        `json:"term,omitempty"`
	Index    uint64        `json:"index,omitempty"`
	Revision int64         `json:"revision,omitempty"`
	Bytes    int64         `json:"bytes,omitempty"`
	// Parts follow on each other without a gap: their sum is Took, within 5 %.
	Parts []Part `json:"parts"`
	// Blame is one of the words of a Part, or why another member was late: "network"; "follower" or "leader", which was
	// paused or silent; or CPU starvation: "cpu", "throttled" or "gc"; or the background job that kept the disk busy,
	// such as "compaction"; or "flood" or "watchers", if one client's writes or watch events crowded it out.
	// "consensus" without a Where is a wait for a leader.
	// Where names the member that it is about, of a network the one at its other end.
	Blame string `json:"blame"`
	Where string `json:"where,omitempty"`
	// Cause is the kind of Blame, under the name that the advice uses, such as "disk" for "fsync". It is "unknown"
	// if Blame names only a step, or is in doubt.
	Cause string `json:"cause,omitempty"`
}

// Part is one phase of a request's way. The words, in order of a write: receive, queue, propose, forward, replicate,
// persist, write, fsync, quorum, commit, apply, reply; of a read: receive, barrier, catchup, admission, read, reply.
// consensus is all from forward to apply where stamps that would tell it apart are gone, or there is no leader;
// handler is a request that no stage has to do with. A name may come twice: fsync is of earlier batches too.
// A lease request has forward or expire, catchup, and consensus while it waits for a leader.
// password is the time to hash or check one. Parts do not overlap, so persist excludes write and fsync.
// A wait at a gate before the propose stage is a part with the name of that gate.
type Part struct {
	Name  string        `json:"name"`
	Start time.Duration `json:"start_ns"` // since the request arrived
	Took  time.Duration `json:"took_ns"`
	Depth int32         `json:"depth,omitempty"` // messages found waiting
	Count int32         `json:"count,omitempty"` // requests in its batch
}

func (req *request) record(member string, pieces []piece, wall int64) Record {
	trip := &req.trip
	r := Record{
		At: time.Unix(0, trip.Arrived+wall), Method: trip.Method, Member: member, Client: trip.Client,
		User: calls.Client{User: trip.User, Certificate: trip.Certificate}.Name(),
		Took: time.Duration(trip.Ended - trip.Arrived), Code: codeName(trip.Code), Term: trip.Term, Index: trip.Index,
		Revision: trip.Revision, Bytes: trip.Bytes, Blame: req.blame, Where: req.where, Cause: req.cause,
		Parts: make([]Part, 0, len(pieces)),
	}
	if trip.Context.Valid() {
		r.Trace = trip.Context.TraceID()
	}
	for _, p := range pieces {
		r.Parts = append(r.Parts, Part{
			Name: p.name, Start: time.Duration(p.from - trip.Arrived), Took: time.Duration(p.to - p.from),
			Depth: p.stamp.Depth, Count: p.stamp.Count,
		})
	}
	return r
}

// codeName returns a gRPC status code as traces and records show it.
//
// Rule: contract/operations.md section 5.
func codeName(code uint32) string {
	if name, ok := codepb.Code_name[int32(code)]; ok {
		return name
	}
	return "CODE(" + strconv.FormatUint(uint64(code), 10) + ")"
}
