package rpc

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/runtime/reconfig"
	"sluice/stages/apply/members"
	"sluice/tracing/metrics"
)

const fencedPeer, soundPeer, readyLearner = 2, 3, 4

// ownMember is a program's own Member, which proposes every change unchecked.
type ownMember struct{ *testMember }

func (ownMember) ActiveSince(uint64) time.Time { return time.Unix(1, 0) }
func (ownMember) PeerFenced(id uint64) bool    { return id == fencedPeer }

func (ownMember) CheckAdd(_ context.Context, added members.Member) error {
	if added.IsLearner {
		return members.ErrTooManyLearners
	}
	return nil
}

func (ownMember) LearnerReady(_ context.Context, id uint64) error {
	if id != readyLearner {
		return members.ErrLearnerNotReady
	}
	return nil
}

// serveOwnMember returns the service of a leader whose peers have been connected for so long.
func serveOwnMember(t *testing.T, connected time.Duration, peers ...members.Member) *clusterServer {
	m := ownMember{newTestMember(t)}
	for _, peer := range peers {
		peer.PeerURLs = []string{fmt.Sprint("http://127.0.0.1:", peer.ID)}
		if r, err := m.ProposeConfChange(t.Context(), members.Add(peer), nil); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
	}
	now := func() time.Time { return m.ActiveSince(0).Add(connected) }
	cfg := Config{StrictReconfig: true, Now: now}.withDefaults()
	return &clusterServer{Server: &Server{cfg: cfg, m: m, logger: cfg.Logger}}
}

func TestOwnMemberGetsTheStrictCheck(t *testing.T) {
	peers := []members.Member{{ID: fencedPeer, Name: "started"}, {ID: soundPeer, Name: "started"}}
	s, ctx := serveOwnMember(t, time.Minute, peers...), within(t)
	for learner, want := range map[bool]error{false: reconfig.ErrUnhealthy, true: members.ErrTooManyLearners} {
		_, err := s.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{"http://a:1"}, IsLearner: learner})
		if !errors.Is(err, want) {
			t.Errorf("adding a member, learner %t: %v, want %v", learner, err, want)
		}
	}
	if _, err := s.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: soundPeer}); !errors.Is(err, reconfig.ErrUnhealthy) {
		t.Errorf("removing the sound voter: %v", err)
	}
	for connected, want := range map[time.Duration]error{0: reconfig.ErrUnhealthy, time.Minute: nil} {
		_, err := serveOwnMember(t, connected, peers...).MemberRemove(ctx, &pb.MemberRemoveRequest{ID: fencedPeer})
		if !errors.Is(err, want) {
			t.Errorf("removing the fenced voter after %v: %v, want %v", connected, err, want)
		}
	}
}

func TestPromotionThroughOwnMemberIsCheckedAndCounted(t *testing.T) {
	for want, peers := range map[error][]members.Member{
		nil:                          {{ID: readyLearner, IsLearner: true}},
		members.ErrLearnerNotReady:   {{ID: 5, IsLearner: true}},
		reconfig.ErrNotEnoughStarted: {{ID: readyLearner, IsLearner: true}, {ID: 5}, {ID: 6}},
	} {
		s := serveOwnMember(t, time.Minute, peers...)
		counter := s.cfg.Metrics.LearnerPromoteSuccesses
		if want != nil {
			counter = s.cfg.Metrics.LearnerPromoteFailures.WithLabelValues(want.Error())
		}
		if _, err := s.Promote(within(t), peers[0].ID); !errors.Is(err, want) || metrics.Value(counter) != 1 {
			t.Errorf("got %v, counted %v times; want %v once", err, metrics.Value(counter), want)
		}
	}
}
