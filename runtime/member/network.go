package member

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/internal/text"
	"sluice/mailbox"
	"sluice/runtime/peercall"
	"sluice/runtime/start/lineage"
	"sluice/runtime/workers/repair"
	"sluice/stages/apply/members"
	"sluice/stages/replicate"
	"sluice/stages/replicate/peer"
	"sluice/stages/replicate/peer/ask"
	"sluice/tracing/metrics"
)

// Network carries raft messages to the other members and brings theirs to the inbox it was made with. The
// real one is peer.Transport; simulations have one of their own. No method but Run waits.
//
// A Network may also have the method HonoursTerms of peer.Transport. Without it, a follower repeats no write that was
// lost with its leader. ClearLink is optional too.
type Network interface {
	// Run serves until ctx ends or Close. It ends with mailbox.ErrClosed after Close.
	Run(ctx context.Context) error
	// Close begins the orderly stop: what is queued is still sent, for a short while.
	Close()
	// Send queues messages for one member and returns what found no room.
	Send(to uint64, msgs []*raftpb.Message) (refused []*raftpb.Message)
	// SetMembership replaces who is known: new members are dialled, those who left are dropped.
	SetMembership(peer.Membership)
	// ActiveSince is when the connection to the member came up, zero while it is not connected.
	ActiveSince(id uint64) time.Time
	// Sluice says whether the member is known to be one of this daemon, and not of etcd's.
	Sluice(id uint64) bool
	// Call puts a question under a name to another member, and returns its answer: it waits as long as ctx allows. A
	// member that is not known to be one of this daemon is not asked.
	Call(ctx context.Context, to uint64, name string, question []byte) (answer []byte, err error)
	// Mailboxes are the queues towards the other members, with names of their own.
	Mailboxes() []mailbox.Metered
}

// NetworkConfig is what a member hands to the maker of its network.
type NetworkConfig struct {
	MemberID  uint64
	ClusterID uint64
	// Inbox waits while replicate's mailbox is full, and returns mailbox.ErrClosed once the member stops.
	Inbox     peer.Inbox
	Images    peer.Images
	Databases peer.Databases
	// Answers are the names under which other members may call this one, and what answers them.
	Answers map[string]func(question []byte) (answer []byte, err error)
	// Streams are like Answers, but write a response of any size. After an error the response is incomplete.
	Streams map[string]func(ctx context.Context, request []byte, response io.Writer) error
	// Expels reports whether the members of another cluster must be told that they were removed.
	Expels func(cluster uint64) bool
	// Lineage recognizes the members of another cluster with the same ID.
	Lineage peer.Lineage
}

// network is the member's side of its Network: what passes, in both directions, and who is known.
type network struct {
	m     *Member
	outer Network // fixed at New; nil in a member that never has others
	// lineage is fixed at New, and nil if outer is.
	lineage *lineage.Keeper
	// table is the newest membership: apply writes it, whoever sends or receives reads it.
	table atomic.Pointer[members.Table]
	// refused says that another member has refused this one because it was removed.
	refused atomic.Bool
	heard   atomic.Bool // a Raft message has arrived since the last call of Heard
}

// know takes a new membership. It is called by apply, and by New for the first one, and never waits.
func (n *network) know(t *members.Table) {
	n.table.Store(t)
	if n.outer == nil {
		return
	}
	known := peer.Membership{Removed: t.RemovedIDs()}
	for _, x := range n.m.boot.KnownMembers(t) {
		known.Members = append(known.Members, peer.Member{ID: x.ID, URLs: x.PeerURLs})
	}
	n.outer.SetMembership(known)
	n.lineage.MembersChanged()
}

// make asks the maker for the network, and tells it the members.
func (n *network) make(m *Member) (err error) {
	if m.cfg.Network == nil {
		return nil
	}
	if n.lineage, err = n.openLineage(); err != nil {
		return err
	}
	n.outer, err = m.cfg.Network(NetworkConfig{
		MemberID: m.boot.MemberID, ClusterID: m.boot.ClusterID, Inbox: n, Images: m.snapshots, Databases: m.boot.Snap,
		Answers: m.answers(), Expels: m.restoreGuard.Expels, Lineage: n.lineage,
		Streams: map[string]func(context.Context, []byte, io.Writer) error{repair.StreamCopy: m.donor.ServeCopy},
	})
	if err == nil {
		n.know(n.table.Load())
	}
	return err
}

// close begins the network's orderly stop.
func (n *network) close() {
	if n.outer != nil {
		n.outer.Close()
	}
}

// mailboxes are the queues towards the other members, which change with the membership.
func (n *network) mailboxes() []mailbox.Metered {
	if n.outer == nil {
		return nil
	}
	return n.outer.Mailboxes()
}

// Members returns the latest membership.
func (n *network) Members() *members.Table { return n.table.Load() }

// Rejected reports whether a peer has rejected this member as removed.
func (n *network) Rejected() bool { return n.refused.Load() }

// Sluice reports whether the peer id has identified itself as Sluice.
func (n *network) Sluice(id uint64) bool { return n.outer != nil && n.outer.Sluice(id) }

// honoursTerms reports whether the peer id can be sent a proposal that is bound to a term.
func (n *network) honoursTerms(id uint64) bool {
	outer, ok := n.outer.(interface{ HonoursTerms(id uint64) bool })
	return ok && outer.HonoursTerms(id)
}

// clearLink drops the unsent messages of a leader that resigns in term, if the network can.
func (n *network) clearLink(term uint64) {
	if outer, ok := n.outer.(interface{ ClearLink(term uint64) }); ok {
		outer.ClearLink(term)
	}
}

// RunsSluice is like Sluice, but also requires the peer to be connected.
func (n *network) RunsSluice(id uint64) bool { return !n.ActiveSince(id).IsZero() && n.Sluice(id) }

// PeersVerified reports whether every incoming peer connection must present a verified certificate.
func (n *network) PeersVerified() bool {
	return n.m.cfg.RepairTransport != nil && n.m.cfg.RepairTransport.PeersVerified()
}

// Call sends a named request to a Sluice peer and returns its response.
func (n *network) Call(ctx context.Context, to uint64, name string, request []byte) ([]byte, error) {
	if n.outer == nil {
		return nil, errNobody
	}
	return n.outer.Call(ctx, to, name, request)
}

// traffic returns what the member has sent to the peers that are connected, and what its log would be for all of them.
func (n *network) traffic() (sentBytes, logBytes float64) {
	for _, x := range peercall.Others(n.Members().List(), n.m.boot.MemberID) {
		if !n.ActiveSince(x.ID).IsZero() {
			sentBytes += metrics.Value(n.m.cfg.Metrics.Peers.SentBytes.WithLabelValues(text.Hex(x.ID)))
			logBytes += metrics.Value(n.m.cfg.Metrics.WALBytes)
		}
	}
	return sentBytes, logBytes
}

// barred says whether id was a member once: nothing passes from it and to it any more.
func (n *network) barred(id uint64) bool { return n.Members().Removed(id) }

// Send is replicate's edge to the other members.
func (n *network) Send(to uint64, msgs []*raftpb.Message) (refused []*raftpb.Message) {
	if n.outer == nil || n.barred(to) {
		return msgs
	}
	return n.outer.Send(to, msgs)
}

// Receive is the other members' edge to replicate.
func (n *network) Receive(ctx context.Context, in peer.Input) error {
	if in.Removed { // whatever the log says: the entry may have been lost with what was not committed
		n.refused.Store(true)
		n.m.removed.Notify()
	}
	if len(in.Messages) > 0 && !n.heard.Load() {
		n.heard.Store(true)
	}
	to := replicate.PeerInput{
		Messages: n.m.space.Filter(n.admitted(in.Messages)), Unsent: in.Unsent, Unreachable: in.Unreachable,
		Snapshot: snapshotStatus[in.Snapshot], To: in.To,
	}
	if in.Gone != 0 && n.m.leadership.CanFailOver(in.Gone) {
		to.Gone = in.Gone
	}
	return n.m.replicate.Receive(ctx, to)
}

// Heard reports whether a Raft message has arrived since the last call.
func (n *network) Heard() bool { return n.heard.Swap(false) }

var snapshotStatus = map[peer.SnapshotStatus]replicate.SnapshotStatus{
	peer.SnapshotDelivered: replicate.SnapshotDelivered, peer.SnapshotFailed: replicate.SnapshotFailed,
}

// admitted drops what removed members have sent.
func (n *network) admitted(msgs []*raftpb.Message) []*raftpb.Message {
	barred := func(m *raftpb.Message) bool { return n.barred(m.GetFrom()) }
	if !slices.ContainsFunc(msgs, barred) {
		return msgs
	}
	return slices.DeleteFunc(slices.Clone(msgs), barred)
}

// ActiveSince is when the connection to a member came up: for this member its start, zero for who is not
// connected.
func (n *network) ActiveSince(id uint64) time.Time {
	switch {
	case id == n.m.boot.MemberID:
		return n.m.started
	case n.outer == nil:
		return time.Time{}
	}
	return n.outer.ActiveSince(id)
}

// ConnectedFor says whether the connection to a member has held for d.
func (n *network) ConnectedFor(id uint64, d time.Duration) bool {
	since := n.ActiveSince(id)
	return !since.IsZero() && time.Since(since) >= d
}

// QuorumFor says whether the connections to a quorum of the voters have held for d.
func (n *network) QuorumFor(d time.Duration) bool {
	voters, connected := n.Members().Voters(), 0
	for _, v := range voters {
		if v.ID == n.m.boot.MemberID || n.ConnectedFor(v.ID, d) {
			connected++
		}
	}
	return connected > len(voters)/2
}

// voterDown reports whether another voter is not connected.
func (n *network) voterDown() bool {
	return slices.ContainsFunc(n.Members().Voters(), func(v members.Member) bool {
		return v.ID != n.m.boot.MemberID && n.ActiveSince(v.ID).IsZero()
	})
}

// Neighbours asks other members what is no raft message, over their peer URLs: every method waits for the
// answer, at most as long as ctx allows. urls are tried in order.
//
// Rule: contract/disk-and-peer.md section 11.9.
type Neighbours interface {
	// Version returns the server and the cluster version that a member reports; cluster is "not_decided"
	// while it has none.
	Version(ctx context.Context, urls []string) (server, cluster string, err error)
	// Cluster returns the cluster id and the members that a member knows.
	Cluster(ctx context.Context, urls []string) (id uint64, members []ask.Member, err error)
	// DowngradeEnabled says whether a member knows of a downgrade.
	DowngradeEnabled(ctx context.Context, urls []string) (bool, error)
	// Renew has the leader renew a lease, and returns its TTL in seconds. expire.ErrNotFound: no such lease.
	Renew(ctx context.Context, urls []string, id int64) (ttl int64, err error)
	// TimeToLive asks the leader for the granted and the remaining seconds of a lease.
	TimeToLive(ctx context.Context, urls []string, id int64) (granted, remaining int64, err error)
	// Promote has the leader promote a learner. token is the caller's, "" without one. The errors are those of
	// members: ErrIDNotFound, ErrNotLearner, ErrLearnerNotReady.
	Promote(ctx context.Context, urls []string, id uint64, token string) ([]ask.Member, error)
	// HashKV asks a member for the hash of its keys at rev, 0 for its current one.
	HashKV(ctx context.Context, urls []string, rev int64) (ask.Hash, error)
}

// nobody is the neighbourhood of a member that was given none: it does not answer.
type nobody struct{}

var errNobody = errors.New("no peer transport is configured")

func (nobody) Version(context.Context, []string) (server, cluster string, err error) {
	return "", "", errNobody
}
func (nobody) Cluster(context.Context, []string) (uint64, []ask.Member, error) {
	return 0, nil, errNobody
}
func (nobody) DowngradeEnabled(context.Context, []string) (bool, error)      { return false, errNobody }
func (nobody) Renew(context.Context, []string, int64) (ttl int64, err error) { return 0, errNobody }
func (nobody) TimeToLive(context.Context, []string, int64) (granted, remaining int64, err error) {
	return 0, 0, errNobody
}
func (nobody) Promote(context.Context, []string, uint64, string) ([]ask.Member, error) {
	return nil, errNobody
}
func (nobody) HashKV(context.Context, []string, int64) (ask.Hash, error) {
	return ask.Hash{}, errNobody
}
