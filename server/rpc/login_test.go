package rpc

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/server/conn/transport"
	"sluice/stages/propose"
)

func TestLoginOutlastsAnElection(t *testing.T) {
	m := newTestMemberAs(t, false)
	conn := serveMember(t, m).dial(t)
	enableAuth(t, conn)

	// The first election interrupts the read round, and the second one loses the proposal.
	rounds := 0
	m.reading.Store(new(func() error {
		m.refuse.Store(nil)
		rounds++
		if rounds == 1 {
			return propose.ErrLeaderChanged
		}
		return nil
	}))
	m.proposing.Store(new(func() {
		if rounds == 2 {
			m.refuse.Store(&propose.ErrTimeoutLeaderFail)
		}
	}))
	r, err := pb.NewAuthClient(conn).Authenticate(within(t), &pb.AuthenticateRequest{Name: "root", Password: "p"})
	if r.GetToken() == "" || rounds != 3 {
		t.Errorf("got %v and %v after %d read rounds", r, err, rounds)
	}
}

func TestLoginGivesUpOnEndlessElections(t *testing.T) {
	m := newTestMemberAs(t, false)
	conn := serveMember(t, m, func(c *Config, _ *transport.ListenConfig) { c.RequestTimeout = 50 * time.Millisecond }).dial(t)
	m.refuse.Store(&propose.ErrLeaderChanged)
	_, err := pb.NewAuthClient(conn).Authenticate(within(t), &pb.AuthenticateRequest{Name: "root", Password: "p"})
	wantError(t, "the login", err, rpctypes.ErrGRPCLeaderChanged)
}
