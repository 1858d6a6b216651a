package rpc

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/internal/changed"
	"sluice/runtime/reconfig"
	"sluice/runtime/start/lineage"
	"sluice/runtime/workers/space"
	"sluice/server/serving"
	"sluice/stages/apply"
	"sluice/stages/apply/alarms"
	"sluice/stages/apply/auth"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/lease"
	"sluice/stages/apply/members"
	"sluice/stages/apply/mvcc"
	"sluice/stages/expire"
	"sluice/stages/propose"
	"sluice/stages/watch"
)

// Errors that have no constant in rpctypes, or travel with another code than theirs.
//
// Rule: contract/client-api.md section 3.1.
var (
	errTooManyRequests  = status.Error(codes.Unknown, "etcdserver: too many requests")
	errNotEnoughStarted = status.Error(codes.Unknown, reconfig.ErrNotEnoughStarted.Error())
	errNoPasswordUser   = status.Error(codes.Unknown, auth.ErrNoPasswordUser.Error())
	errNotPrimary       = status.Error(codes.Unknown, "not a primary lessor")
	errTransferTimeout  = status.Error(codes.Unknown, "etcdserver: request timed out, leader transfer took too long")
	errUnknownDowngrade = status.Error(codes.Unknown, "etcdserver: unknown method")
	errAppliedTimeout   = rpctypes.ErrGRPCTimeoutWaitAppliedIndex
	errAnswerTooLarge   = status.Error(codes.ResourceExhausted, "grpc: trying to send message larger than max")
	errDamaged          = status.Error(codes.DataLoss, "etcdserver: the database of this member is damaged")
	errUnknownAlarm     = status.Error(codes.InvalidArgument, "etcdserver: unknown alarm action")

	errPromoteNeedsToken = status.Error(codes.FailedPrecondition, "etcdserver: the leader does not accept a forwarded "+
		"promotion from a user with only a certificate: send it to the leader, or log in with a password")
)

// errorRow is one sentinel of a stage and the error that clients get.
type errorRow struct{ sentinel, client error }

// errorTable maps what the stages return to what clients see. Nothing else translates errors.
func errorTable() []errorRow {
	return []errorRow{
		{propose.ErrStopped, rpctypes.ErrGRPCStopped},
		{propose.ErrCanceled, rpctypes.ErrGRPCCanceled},
		{propose.ErrTimeout, rpctypes.ErrGRPCTimeout},
		{propose.ErrTimeoutLeaderFail, rpctypes.ErrGRPCTimeoutDueToLeaderFail},
		{propose.ErrTimeoutConnectionLost, rpctypes.ErrGRPCTimeoutDueToConnectionLost},
		{propose.ErrNoLeader, rpctypes.ErrGRPCNoLeader},
		{propose.ErrLeaderChanged, rpctypes.ErrGRPCLeaderChanged},
		{propose.ErrTooManyRequests, errTooManyRequests},
		{propose.ErrRequestTooLarge, rpctypes.ErrGRPCRequestTooLarge},

		{apply.ErrNoSpace, rpctypes.ErrGRPCNoSpace},
		{space.ErrOutOfSpace, serving.OutOfSpace.Refusal(serving.Write)},
		{apply.ErrCorrupt, rpctypes.ErrGRPCCorrupt},
		{lineage.ErrSuperseded, status.Error(codes.FailedPrecondition, lineage.ErrSuperseded.Error())},
		{backend.ErrDamaged, errDamaged},

		{mvcc.ErrCompacted, rpctypes.ErrGRPCCompacted},
		{mvcc.ErrFutureRev, rpctypes.ErrGRPCFutureRev},
		{mvcc.ErrKeyNotFound, rpctypes.ErrGRPCKeyNotFound},
		{mvcc.ErrLeaseNotFound, rpctypes.ErrGRPCLeaseNotFound},
		{mvcc.ErrAnswerTooLarge, errAnswerTooLarge},
		{mvcc.ErrEnded, rpctypes.ErrGRPCStopped},

		{lease.ErrNotFound, rpctypes.ErrGRPCLeaseNotFound},
		{lease.ErrExists, rpctypes.ErrGRPCLeaseExist},
		{lease.ErrTTLTooLarge, rpctypes.ErrGRPCLeaseTTLTooLarge},

		{expire.ErrNotFound, rpctypes.ErrGRPCLeaseNotFound},
		{expire.ErrNotPrimary, errNotPrimary},
		{expire.ErrStopped, rpctypes.ErrGRPCStopped},
		{watch.ErrStopped, rpctypes.ErrGRPCStopped},

		{alarms.ErrUnknownAction, errUnknownAlarm},

		{members.ErrIDRemoved, rpctypes.ErrGRPCMemberNotFound},
		{members.ErrIDExists, rpctypes.ErrGRPCMemberExist},
		{members.ErrIDNotFound, rpctypes.ErrGRPCMemberNotFound},
		{members.ErrPeerURLExists, rpctypes.ErrGRPCPeerURLExist},
		{members.ErrNotLearner, rpctypes.ErrGRPCMemberNotLearner},
		{members.ErrTooManyLearners, rpctypes.ErrGRPCTooManyLearners},
		{members.ErrLastVoter, errNotEnoughStarted},
		{members.ErrLearnerNotReady, rpctypes.ErrGRPCLearnerNotReady},
		{reconfig.ErrNotEnoughStarted, errNotEnoughStarted},
		{reconfig.ErrUnhealthy, rpctypes.ErrGRPCUnhealthy},
		{reconfig.ErrGuarded, status.Error(codes.FailedPrecondition, reconfig.ErrGuarded.Error())},

		{auth.ErrUserEmpty, rpctypes.ErrGRPCUserEmpty},
		{auth.ErrUserAlreadyExists, rpctypes.ErrGRPCUserAlreadyExist},
		{auth.ErrUserNotFound, rpctypes.ErrGRPCUserNotFound},
		{auth.ErrRoleEmpty, rpctypes.ErrGRPCRoleEmpty},
		{auth.ErrRoleAlreadyExists, rpctypes.ErrGRPCRoleAlreadyExist},
		{auth.ErrRoleNotFound, rpctypes.ErrGRPCRoleNotFound},
		{auth.ErrRoleNotGranted, rpctypes.ErrGRPCRoleNotGranted},
		{auth.ErrPermissionNotGiven, rpctypes.ErrGRPCPermissionNotGiven},
		{auth.ErrPermissionNotGranted, rpctypes.ErrGRPCPermissionNotGranted},
		{auth.ErrPermissionDenied, rpctypes.ErrGRPCPermissionDenied},
		{auth.ErrOldRevision, rpctypes.ErrGRPCAuthOldRevision},
		{auth.ErrInvalidManagement, rpctypes.ErrGRPCInvalidAuthMgmt},
		{auth.ErrRootUserNotExist, rpctypes.ErrGRPCRootUserNotExist},
		{auth.ErrRootRoleNotExist, rpctypes.ErrGRPCRootRoleNotExist},
		{auth.ErrNameTooLong, rpctypes.ErrGRPCRequestTooLarge},
		{auth.ErrNotEnabled, rpctypes.ErrGRPCAuthNotEnabled},
		{auth.ErrFailed, rpctypes.ErrGRPCAuthFailed},
		{auth.ErrInvalidToken, rpctypes.ErrGRPCInvalidAuthToken},
		{auth.ErrNoPasswordUser, errNoPasswordUser},
	}
}

// status translates what a handler returns. What is a status already, passes; a context's end keeps its plain
// text; what is unknown travels as Unknown with its own text.
func (s *Server) status(err error) error {
	listed, client := clientError(s.errors, err)
	if listed {
		return s.explained(client, err)
	}
	return client
}

// clientError returns the gRPC status for err, and whether it is a stage's. Unlike status, it counts no refusal.
func clientError(table []errorRow, err error) (listed bool, client error) {
	if _, ok := err.(interface{ GRPCStatus() *status.Status }); ok || err == nil {
		return false, err
	}
	for _, row := range table {
		if errors.Is(err, row.sentinel) {
			return true, row.client
		}
	}
	if v, ok := errors.AsType[changed.Value](err); ok {
		return true, status.Error(codes.DataLoss, describeChanged(v))
	}
	switch {
	case errors.Is(err, propose.ErrPrefixQuota): // its text names the rule
		return true, status.Error(codes.ResourceExhausted, err.Error())
	case errors.Is(err, context.Canceled):
		return false, status.FromContextError(context.Canceled).Err()
	case errors.Is(err, context.DeadlineExceeded):
		return false, status.FromContextError(context.DeadlineExceeded).Err()
	}
	return false, status.Error(codes.Unknown, err.Error())
}

func describeChanged(v changed.Value) string {
	if v.Unidentified() {
		return "etcdserver: on this member, " + v.Error()
	}
	return fmt.Sprintf("etcdserver: the value of key %.200q at revision %d is damaged on this member", v.Key, v.Revision)
}
