package system

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/mailbox"
	"sluice/runtime/workers/worker"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// PublisherConfig connects a Publisher to its member.
type PublisherConfig struct {
	Name       string
	ClientURLs []string
	ClusterID  uint64
	Proposer   Proposer
	Store      interface {
		Store
		Installed() int // number of snapshots installed
	}
	DecideVersion func(context.Context) error // sets the cluster version
	AwaitRole     func(context.Context) error // returns once the member has its intended role
	Ready         chan<- struct{}             // closed once the member is published and has that role
}

// Publisher records the member's name and client URLs in the cluster at every start.
type Publisher struct {
	env worker.Env
	cfg PublisherConfig
}

// NewPublisher returns a Publisher for the member env.
func NewPublisher(env worker.Env, cfg PublisherConfig) *Publisher {
	return &Publisher{env: env, cfg: cfg}
}

// Run proposes the attributes until they are applied, waits for the member's role, then closes Ready.
//
// Rule: contract/disk-and-peer.md section 7.3.
func (p *Publisher) Run(ctx context.Context) error {
	var warned time.Time
	for {
		result, err := p.proposeAttributes(ctx)
		switch {
		case err == nil && result.Err == nil:
			p.env.Log.Info("published local member to cluster through raft",
				zap.String("local-member-id", text.Hex(p.env.ID)),
				zap.String("local-member-attributes",
					fmt.Sprintf("{Name:%s ClientURLs:%v}", p.cfg.Name, p.cfg.ClientURLs)),
				zap.String("cluster-id", text.Hex(p.cfg.ClusterID)),
				zap.Duration("publish-timeout", p.env.RequestTimeout))
			if len(p.cfg.Store.Tables().Members.List()) == 1 { // no peers to wait for: decide before clients arrive
				if err := p.cfg.DecideVersion(ctx); err != nil {
					return err
				}
			}
			if err := p.cfg.AwaitRole(ctx); err != nil {
				return err
			}
			close(p.cfg.Ready)
			return nil
		case err == nil:
			return fmt.Errorf("publish member attributes: %w", result.Err)
		case ctx.Err() != nil || errors.Is(err, propose.ErrStopped):
			return mailbox.ErrClosed
		}
		if time.Since(warned) >= p.env.RequestTimeout {
			warned = time.Now()
			p.env.Log.Warn("failed to publish local member to cluster through raft",
				zap.String("local-member-id", text.Hex(p.env.ID)), zap.Error(err))
		}
		if worker.Sleep(ctx, p.env, p.env.Heartbeat) != nil { // proposals fail at once if the leader is unreachable
			return ctx.Err()
		}
	}
}

// Repeat proposes the attributes once more, and waits until they are applied.
func (p *Publisher) Repeat(ctx context.Context) error {
	_, err := p.proposeAttributes(ctx)
	return err
}

// errInSnapshot cancels a proposal whose effect has arrived in a snapshot.
var errInSnapshot = errors.New("proposal is covered by a snapshot")

// installedPoll is how often proposeAttributes checks for a new snapshot.
const installedPoll = 10 * time.Millisecond

// proposeAttributes proposes them and waits for the result. The entry may be covered by the snapshot that a new member
// starts from. No result arrives then, so it also watches the membership.
func (p *Publisher) proposeAttributes(ctx context.Context) (wire.Result, error) {
	req := &pb.InternalRaftRequest{ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
		Member_ID: p.env.ID,
		MemberAttributes: &membershippb.Attributes{
			Name: p.cfg.Name, ClientUrls: p.cfg.ClientURLs,
		},
	}}
	ctx, cancel := context.WithCancelCause(ctx)
	var polling sync.WaitGroup
	defer polling.Wait()
	defer cancel(nil)
	_, before := p.isPublished()
	polling.Go(func() {
		for worker.Sleep(ctx, p.env, installedPoll) == nil {
			if done, installed := p.isPublished(); done && installed > before {
				cancel(errInSnapshot)
			}
		}
	})
	result, err := p.cfg.Proposer.Propose(ctx, &wire.Request{Other: req}, propose.System)
	if context.Cause(ctx) == errInSnapshot {
		return wire.Result{}, nil
	}
	return result, err
}

// isPublished reports whether the membership has this member's attributes, and how many snapshots were installed.
func (p *Publisher) isPublished() (done bool, installed int) {
	installed = p.cfg.Store.Installed()
	x, ok := p.cfg.Store.Tables().Members.Get(p.env.ID)
	return ok && x.Name == p.cfg.Name && slices.Equal(x.ClientURLs, p.cfg.ClientURLs), installed
}
