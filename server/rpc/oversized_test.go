package rpc

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/server/features/audit"
	"sluice/stages/apply/mvcc"
	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tests/testkit/wait"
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

func TestWriteWithoutAResponseIsAuditedWithItsRevision(t *testing.T) {
	file := noError(os.Create(filepath.Join(t.TempDir(), "log")))(t)
	log := audit.New(file, audit.Writes)
	s := New(Config{Audit: log}, oversizedMember{newTestMember(t)})
	defer s.Shutdown(wait.Context(t))
	ctx, call := s.audit.Begin(wait.Context(t), "/etcdserverpb.KV/Txn")
	_, err := s.write(ctx, &wire.Request{Txn: &wire.TxnRequest{}})
	s.audit.End(call, nil, err)
	noError(0, log.Close())(t)
	if line := noError(os.ReadFile(file.Name()))(t); !strings.Contains(string(line), `Exhausted","revision":42`) {
		t.Errorf("got %s", line)
	}
}
