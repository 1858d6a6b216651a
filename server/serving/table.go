// Package serving decides whether a member can serve.
//
// Facts reads the present causes from the member. One table gives each cause's effect on calls, streams, connections
// and health checks. State applies the table to gRPC calls.
//
// Where a Sluice member refuses calls, an etcd member has usually exited or accepts no connections, so clients avoid
// it. Sluice stays reachable for diagnosis. Its errors are therefore chosen so that clientv3 repeats the call.
// That helps only one client library, so a member that cannot serve also sends clients away by gRPC's own means.
//
// Each cause has one owner. Every refusal, probe and finding about it derives from there, so they cannot disagree.
package serving

//go:generate go test -run TestManualHasTheTable . -rewrite

import (
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Cause is a reason why a member serves less than usual.
type Cause uint8

// The causes. If several apply, the first is reported.
const (
	Fenced Cause = iota
	Stalled
	NoLeader
	OutOfSpace
	NotReady      // the member has not published itself through a quorum since its start
	Removed       // and the other members know it
	CutOff        // the member cannot dial its leader
	Uncommitted   // too few voters store entries
	SecondCluster // a member has the data of an earlier cluster with the same ID
	Defragmenting // only with the feature gate StopGRPCServiceOnDefrag
	causeCount
)

// Probe is a set of health checks. No cause fails /livez, because a restart would not help.
type Probe uint8

// The health checks.
const (
	Health     Probe = 1 << iota // /health
	ReadyRead                    // /readyz/linearizable_read
	ReadyData                    // /readyz/serializable_read and /readyz/data_corruption
	grpcHealth                   // the gRPC health service
	grpcStrict                   // the same with --health-needs-leader
)

// effect is what a cause does while it is present.
type effect struct {
	refuses      Class // these calls fail, and their clients are sent away unless the class is local
	leftToOthers Class // likewise, but only while other members serve
	ends         Class // these streams and waiting calls end
	fails        Probe
	label        string // the state in sluice status; required if the cause refuses calls

	named    error // after it, clientv3 repeats reads and reopens streams
	noEffect error // after it, clientv3 repeats every unary call
}

const (
	fencedText = "etcdserver: member is fenced because its data cannot be trusted"
	// noEffectText is the only text after which clientv3 repeats a write.
	noEffectText = "there is no connection available"
)

var table = [causeCount]effect{
	Fenced: {
		label:   "fenced",
		refuses: data | local, ends: data | local, fails: Health | ReadyRead | ReadyData | grpcHealth,
		named: status.Error(codes.Unavailable, fencedText), noEffect: status.Error(codes.Unavailable, noEffectText),
	},
	Stalled: {fails: Health | ReadyRead | grpcStrict},
	// As in etcd, the read of /readyz waits for a leader, and fails only by its timeout.
	// Its other calls wait: they succeed if a leader appears, and not every client would repeat a refused one.
	NoLeader: {ends: NeedsLeader, fails: Health | grpcStrict, named: rpctypes.ErrGRPCNoLeader},
	OutOfSpace: {
		label:   "out of space",
		refuses: data &^ stale, leftToOthers: stale, ends: data, fails: Health | ReadyRead | grpcHealth,
		named:    unavailable("OUT_OF_DISK_SPACE", "etcdserver: member is out of disk space"),
		noEffect: unavailable("OUT_OF_DISK_SPACE", noEffectText),
	},
	// A token from this member would be valid nowhere else, so it serves a login only as a last resort.
	NotReady: {
		label:   "not ready",
		refuses: Write | Read | rangeRead | query | transfer, leftToOthers: stale | listing | login,
		fails:    Health | ReadyRead | grpcHealth,
		named:    unavailable("NO_QUORUM", "etcdserver: member has not reached a quorum since its restart"),
		noEffect: unavailable("NO_QUORUM", noEffectText),
	},
	// Its streams end when it exits, a second later.
	Removed: {
		label:   "removed",
		refuses: Write | rangeRead | query | login, fails: Health | ReadyRead | grpcHealth,
		named:    unavailable("REMOVED", "etcdserver: server stopped"),
		noEffect: unavailable("REMOVED", noEffectText),
	},
	// These two refuse nothing, because some calls still work.
	CutOff:        {fails: Health | ReadyRead | grpcHealth},
	Uncommitted:   {fails: Health | ReadyRead | grpcStrict},
	Defragmenting: {fails: grpcHealth},
	// The member itself refuses changes of keys and leases. Snapshots and membership changes must keep working.
	SecondCluster: {fails: Health | ReadyRead},
}

var (
	// errFencedHere rejects a call that is meant for this very member. After Unavailable, clientv3 would repeat a
	// snapshot request forever.
	errFencedHere = status.Error(codes.FailedPrecondition, fencedText)
	// errFencedInFlight replaces the result of a write. Its code keeps clientv3 from repeating even lease grants and
	// revocations, which it repeats after any Unavailable.
	errFencedInFlight = status.Error(codes.Unknown, fencedText+"; the request may have been applied")
)

func unavailable(reason, text string) error {
	st, err := status.New(codes.Unavailable, text).WithDetails(&errdetails.ErrorInfo{Domain: "sluice", Reason: reason})
	if err != nil {
		panic(err) // only for the code OK
	}
	return st.Err()
}

// Refusal returns the error for a call that c has refused before it had any effect.
func (c Cause) Refusal(class Class) error {
	switch {
	case class&local != 0:
		return errFencedHere
	case class&retried != 0:
		return table[c].named
	}
	return table[c].noEffect
}

// SendsAway reports whether a call's error asks its client to use another member.
func SendsAway(err error) bool {
	if status.Code(err) != codes.Unavailable {
		return false
	}
	for c := range causeCount {
		if table[c].refuses != 0 && err == table[c].named {
			return true
		}
	}
	return status.Convert(err).Message() == noEffectText // admission adds details if a single write does not fit
}
