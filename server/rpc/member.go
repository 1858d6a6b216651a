package rpc

import (
	"context"
	"io"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/runtime/member"
	"sluice/stages/apply"
	"sluice/stages/apply/auth"
	"sluice/stages/apply/members"
	"sluice/stages/propose"
	"sluice/stages/watch"
	"sluice/stages/wire"
	"sluice/tracing"
)

// The optional extensions of Member are found by type assertion, so a changed signature would silently disable them.
var (
	_ peerStatus     = (*member.Member)(nil)
	_ peerIdentifier = (*member.Member)(nil)
	_ tokenConfirmer = (*member.Member)(nil)
	_ lockKeyChooser = (*member.Member)(nil)
)

// Member is what the services need of the member they speak for; *member.Member is one. Every method may
// be called from any goroutine, and none blocks unless it takes a context, except that View may wait for one entry.
type Member interface {
	// ClusterID and MemberID never change.
	ClusterID() uint64
	MemberID() uint64
	// Leader is the leader that this member knows, 0 for none.
	Leader() uint64
	// LeaderChanged is closed when Leader or Term change after the call.
	LeaderChanged() <-chan struct{}
	// Stalled is an error while the disk of the log does not answer. StallChanged is closed when that changes
	// after the call.
	Stalled() error
	StallChanged() <-chan struct{}
	Term() uint64
	CommitIndex() uint64
	AppliedIndex() uint64
	// Applied waits until the published view's index is at least index, which the lookup of a simple token
	// and the lease calls need.
	Applied(ctx context.Context, index uint64) error
	// AwaitAnnounced waits for the writes that another member may have acknowledged before the leader committed them.
	AwaitAnnounced(ctx context.Context) error

	// Propose sends r through consensus and waits for its result. r is encoded before it waits, so r and
	// the bytes it aliases may be reused once Propose returns. The wait ends by itself after the request
	// timeout.
	Propose(ctx context.Context, r *wire.Request, lane propose.Lane) (wire.Result, error)
	// Turn says who takes turns for a request of a user about a key that came from there, and with which weight, in
	// percent; 0 is that of others.
	Turn(user, from string, key []byte) (who string, weight int64)
	// ProposeConfChange does the same for a membership change, and waits as long as ctx allows. The server checks the
	// change first, except for a *member.Member, which does so itself and returns a refusal in the result.
	ProposeConfChange(ctx context.Context, cc *raftpb.ConfChange, trip *tracing.Trip) (wire.Result, error)
	// Barrier returns once the published view is at least as new as the moment of the call.
	Barrier(ctx context.Context, trip *tracing.Trip) error
	// View acquires the published view. The caller releases it.
	View() *apply.View
	// Tables are its members, rights and alarms, which need no release.
	Tables() apply.Tables
	// Tokens says who a token belongs to.
	Tokens() auth.Tokens

	OpenWatch(cfg watch.StreamConfig) *watch.Stream

	// Renew and TimeToLive are answered by the leader. An unknown lease is expire's sentinel.
	Renew(ctx context.Context, id int64) (ttl int64, err error)
	TimeToLive(ctx context.Context, id int64) (granted, remaining int64, err error)
	// RenewBurst renews as many leases from the front of ids as can be in one step, perhaps none.
	RenewBurst(ctx context.Context, ids []int64) (ttls []int64)
	// Leases lists the lease ids of this member, on the leader by ascending remaining time.
	Leases(ctx context.Context) ([]int64, error)

	// DBSize is the backend's size as of its last commit, and the effective quota: <= 0 means none.
	DBSize() (total, inUse, quota int64)
	// Snapshot returns the length and the content of a consistent image of the backend. The caller closes it.
	Snapshot(ctx context.Context) (size int64, data io.ReadCloser, err error)
	Hash(ctx context.Context) (uint32, error)
	Defragment(ctx context.Context) error

	// MoveLeader hands leadership to the voter target, and returns when it is seen as leader.
	MoveLeader(ctx context.Context, target uint64) error
	// Answers says who answers at the peer URLs of a member to be: the id of its cluster, false for nobody.
	Answers(ctx context.Context, urls []string) (cluster uint64, ok bool)
	// LearnerReady says, on the leader, whether the member id has enough of the log to become a voter: nil,
	// members.ErrIDNotFound or members.ErrLearnerNotReady. propose.ErrNoLeader: this member does not lead.
	LearnerReady(ctx context.Context, id uint64) error
	// AskPromote has the leader promote the learner id, with the rights of the caller's token, "" for none, and
	// returns the members after it. propose.ErrNoLeader: no other member leads. What the leader refuses are
	// sentinels of members.
	AskPromote(ctx context.Context, id uint64, token string) ([]members.Member, error)
	// ActiveSince is when the connection to the member id came up, zero if it is not connected. For the
	// member itself it is the start.
	ActiveSince(id uint64) time.Time
	// HasConnectedLeader reports whether this member leads or is connected to its leader.
	HasConnectedLeader() bool
	// AwaitsFollowers reports whether this member leads, and no voter has stored its entries for a request timeout.
	AwaitsFollowers() bool

	// Done is closed when the member begins to stop.
	Done() <-chan struct{}
}
