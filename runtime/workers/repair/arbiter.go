package repair

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"sluice/internal/iolock"
	"sluice/internal/text"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
)

// permitElections is the number of election timeouts for which a permission excludes all others.
const permitElections = 10

// Network reaches the other members.
type Network interface {
	announce.Network
	Sluice(id uint64) bool
}

// Arbiter gives members the leader's permission to restart for a repair. It is safe for concurrent use.
//
// A new leader does not know its predecessor's permission, so two members can restart at once. That costs no data, and
// members that find no donor start again with their old databases.
type Arbiter struct {
	env     worker.Env
	network Network
	board   *announce.Board
	leading func() bool

	mu   iolock.Mutex // held by the request that is being decided
	core core
}

// NewArbiter returns the Arbiter of the member env.
func NewArbiter(env worker.Env, network Network, board *announce.Board, leading func() bool) *Arbiter {
	return &Arbiter{env: env, network: network, board: board, leading: leading}
}

// Serve responds to CallPermit.
func (a *Arbiter) Serve(body []byte) ([]byte, error) {
	r, err := decodeRequest(body)
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	cluster := peercall.FanOut(context.Background(), a.network.Members().List(), a.env.Election, a.observe)
	if !a.leading() {
		return nil, errors.New("this member is not the leader")
	}
	if err := a.core.permit(time.Now(), permitElections*a.env.Election, r.Member, cluster); err != nil {
		return nil, err
	}
	a.env.Log.Info("allowed a fenced member to restart for a repair",
		zap.String("remote-peer-id", text.Hex(r.Member)))
	return []byte("{}"), nil
}

// observe requests m's current status. etcd announces none, so its connection must do.
func (a *Arbiter) observe(ctx context.Context, m members.Member) peerState {
	status, err := a.board.Fetch(ctx, m.ID)
	live := err == nil || !a.network.Sluice(m.ID) && !a.network.ActiveSince(m.ID).IsZero()
	return peerState{id: m.ID, voter: !m.IsLearner, live: live, repairing: status.Repairing}
}
