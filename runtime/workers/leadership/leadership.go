package leadership

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
	"sluice/stages/replicate"
)

// The texts of these errors are etcd's.
var (
	ErrNotLeader     = errors.New("etcdserver: not leader")
	ErrBadTransferee = errors.New("etcdserver: bad leader transferee")
	ErrUnhealthy     = errors.New("etcdserver: unhealthy cluster")
	ErrRemoved       = errors.New("the member has been permanently removed from the cluster")
)

// Raft is the part of the replicate stage that a Controller uses.
type Raft interface {
	Standing() replicate.Standing
	LeaderTerm() uint64
	Changed() <-chan struct{}
	Status() raft.Status
	Log() (first, last uint64)
	ProposeAs(ctx context.Context, term uint64, entries []*raftpb.Entry) error
	TransferIn(ctx context.Context, term, to uint64) error
	TransferTimeout() time.Duration
	Replace(ctx context.Context, term uint64) error
	Campaign(ctx context.Context, term uint64) error
	Advance(ctx context.Context, ticks int) error
}

// Network reports the membership and the state of the peer connections.
type Network interface {
	Members() *members.Table
	// ActiveSince returns when the connection to id came up, or zero if it is down.
	ActiveSince(id uint64) time.Time
	// QuorumFor reports whether a quorum of voters has been connected for d.
	QuorumFor(d time.Duration) bool
	// RunsSluice reports whether id is connected and has identified itself as Sluice.
	RunsSluice(id uint64) bool
	// Rejected reports whether a peer has rejected this member as removed.
	Rejected() bool
	// Call sends a named request to a Sluice peer and returns its response.
	Call(ctx context.Context, to uint64, name string, request []byte) ([]byte, error)
}

// Board provides the members' announcements; see announce.Board.
type Board interface {
	Peer(id uint64) (announce.Status, bool)
	Fetch(ctx context.Context, id uint64) (announce.Status, error)
}

// Config connects a Controller to its member.
type Config struct {
	Raft        Raft
	Network     Network
	Board       Board
	Fenced      func() bool
	Space       func() *announce.Space // of this member, without touching its volumes; nil if unknown
	Stall       func() time.Duration   // how long the stalled write of the log has taken; 0 if there is none
	Urgent      func() bool            // a stall should move leadership now, as when something waits for the disk
	Removed     <-chan struct{}        // signals that this member was removed from the cluster
	TickAdvance bool                   // --initial-election-tick-advance
	Handover    bool                   // --slow-leader-handover
	Usage       func() Usage           // nil if the member takes no part in surveys
	SteppedDown func(reason string)    // optional
	Pinged      func()                 // optional; called for each ping that this member sends in a survey
	ClearLink   func(term uint64)      // drops the unsent messages of this leader when it resigns
	// Lifetime returns the context of the started member. It ends on a failure or a hard stop.
	Lifetime func() context.Context
}

// Controller decides when leadership moves and to which member. It is safe for concurrent use.
type Controller struct {
	env        worker.Env
	cfg        Config
	leaderLost worker.Signal
	committed  atomic.Uint64 // the commit index a heartbeat ago; written by RunStepDown while this member leads
	backlog    atomic.Int64  // the time.Duration that a new entry needs to commit; likewise
	removed    atomic.Bool   // written by RunRemoval

	chosenIn   atomic.Uint64                // the term for which an operator chose this member, until RunHandover takes it
	handedOver atomic.Pointer[pastHandover] // written by RunHandover and serveResign
	measuring  atomic.Bool
}

// New returns a Controller for the member env.
func New(env worker.Env, cfg Config) *Controller {
	return &Controller{env: env, cfg: cfg, leaderLost: worker.NewSignal()}
}

func (c *Controller) leader() uint64 { return c.cfg.Raft.Standing().Leader }

func (c *Controller) countStepDown(reason string) {
	if c.cfg.SteppedDown != nil {
		c.cfg.SteppedDown(reason)
	}
}
