package rpc

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/server/access/auditing"
	"sluice/stages/apply/mvcc"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// oversizedMember reports every write as applied with a response above the limit.
type oversizedMember struct{ *testMember }

func (oversizedMember) Propose(context.Context, *wire.Request, propose.Lane) (wire.Result, error) {
	return wire.Result{Revision: 42, Err: mvcc.ErrAnswerTooLarge}, nil
}

func TestOversizedWriteResponseNamesTheRevision(t *testing.T) {
	s := New(Config{}, oversizedMember{newTestMember(t)})
	defer s.Shutdown(within(t))
	_, err := s.write(within(t), &wire.Request{Txn: &wire.TxnRequest{}})
	got := status.Convert(s.status(err))
	if got.Code() != codes.ResourceExhausted || !strings.Contains(got.Message(), "change was made at revision 42") {
		t.Errorf("got %v", got)
	}
}

// auditedCall keeps the revision that it is told of.
type auditedCall struct {
	auditing.Call
	revision int64
}

func (c *auditedCall) SetRevision(revision int64) { c.revision = revision }

func TestWriteWithoutAResponseIsAuditedWithItsRevision(t *testing.T) {
	s := New(Config{}, oversizedMember{newTestMember(t)})
	defer s.Shutdown(within(t))
	call := &auditedCall{Call: auditing.Off}
	_, err := s.write(context.WithValue(within(t), auditing.CallKey{}, call), &wire.Request{Txn: &wire.TxnRequest{}})
	if err == nil || call.revision != 42 {
		t.Errorf("got %v, and the revision %d", err, call.revision)
	}
}
