package system

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/reflect/protoreflect"

	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tracing"
	"sluice/tracing/metrics"
)

// Timed is a Proposer that feeds etcd_server_request_duration_seconds.
type Timed struct {
	next                               Proposer
	vec                                *prometheus.HistogramVec
	put, del, txn, grant, revoke, auth *metrics.Outcomes
}

// NewTimed returns a Proposer that times the requests to next.
func NewTimed(next Proposer, vec *prometheus.HistogramVec) *Timed {
	of := func(name string) *metrics.Outcomes { return metrics.NewOutcomes(vec, name) }
	return &Timed{
		next: next, vec: vec, put: of("Put"), del: of("DeleteRange"), txn: of("Txn"),
		grant: of("LeaseGrant"), revoke: of("LeaseRevoke"), auth: of("Auth"),
	}
}

// Propose implements Proposer.
func (t *Timed) Propose(ctx context.Context, r *wire.Request, lane propose.Lane) (wire.Result, error) {
	start := tracing.Clock()
	res, err := t.next.Propose(ctx, r, lane)
	t.observe(r, time.Duration(tracing.Clock()-start), err == nil || countsAsSuccess(err))
	return res, err
}

// countsAsSuccess reports whether etcd labels a request with this error a success. Its label says only that Raft has
// not turned the proposal away.
func countsAsSuccess(err error) bool {
	return slices.ContainsFunc([]error{
		propose.ErrRequestTooLarge, propose.ErrTimeout, propose.ErrTimeoutLeaderFail, propose.ErrTimeoutConnectionLost,
		propose.ErrCanceled, propose.ErrStopped,
	}, func(target error) bool { return errors.Is(err, target) })
}

func (t *Timed) observe(r *wire.Request, took time.Duration, success bool) {
	switch {
	case r.Put != nil:
		t.put.Observe(took, success)
	case r.DeleteRange != nil:
		t.del.Observe(took, success)
	case r.Txn != nil:
		t.txn.Observe(took, success)
	case r.Other.GetLeaseGrant() != nil:
		t.grant.Observe(took, success)
	case r.Other.GetLeaseRevoke() != nil:
		t.revoke.Observe(took, success)
	default:
		name := rareType(r)
		metrics.NewOutcomes(t.vec, name).Observe(took, success)
		if strings.HasPrefix(name, "Auth") && name != "Authenticate" { // the only type that earlier releases had
			t.auth.Observe(took, success)
		}
	}
}

// rareType returns etcd's name for a request, which is the name of its field in camel case.
func rareType(r *wire.Request) string {
	if r.Compaction != nil {
		return "Compaction"
	}
	found := "Unknown"
	r.Other.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
		if name := f.JSONName(); f.Message() != nil && name != "header" {
			found = strings.ToUpper(name[:1]) + name[1:]
		}
		return true
	})
	return found
}
