package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// entryOf returns the member that has the node's peer URL, or nil.
func entryOf(members []*pb.Member, n *node) *pb.Member {
	i := slices.IndexFunc(members, func(m *pb.Member) bool { return slices.Contains(m.PeerURLs, n.PeerURL) })
	if i < 0 {
		return nil
	}
	return members[i]
}

func countVoters(members []*pb.Member) (n int) {
	for _, m := range members {
		if !m.IsLearner {
			n++
		}
	}
	return n
}

// listMembers asks any member for the membership, and returns that member's client too.
func (s *sim) listMembers(ctx context.Context) (pb.ClusterClient, []*pb.Member, error) {
	client := pb.NewClusterClient(s.office.anyMember())
	list, err := client.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
	return client, list.GetMembers(), err
}

// changeMembers makes a few changes in a row. It does not wait for a new member to catch up, so that changes overlap
// with joins.
func (s *sim) changeMembers(faulty context.Context, d dice, n *node) {
	for range 1 + d.IntN(4) {
		s.changeMember(faulty, d, n)
		if !sleep(faulty, time.Second+upTo(d, 2*time.Second)) {
			return
		}
		n = s.victim(d)
	}
}

// changeMember takes one step that keeps the cluster near its first size.
func (s *sim) changeMember(faulty context.Context, d dice, n *node) {
	var voters, learners int
	var voter bool
	s.locked(func() { voters, learners, voter = s.health.voters, len(s.nodes)-s.health.voters, n.voter })
	switch {
	case voters == 0: // not surveyed yet
	case learners < s.learners+2 && voters+learners < s.voters+s.learners+2 && d.chance(0.6):
		s.addLearner(faulty, "voter")
	case !voter && n.role == "voter" && voters <= s.voters && d.chance(0.7):
		_ = within(faulty, attemptTimeout, func(ctx context.Context) error { return s.tryPromotion(ctx, n) })
	case !voter || voters >= max(s.voters, 2):
		s.remove(n)
	}
}

// addLearner adds a new member and starts it.
func (s *sim) addLearner(faulty context.Context, role string) *node {
	n := s.newNode(role)
	n.joiner = true
	s.note("the operator adds %s", n)
	s.insist("add "+n.Name, func(ctx context.Context) error {
		_, err := pb.NewClusterClient(s.office.anyMember()).MemberAdd(ctx,
			&pb.MemberAddRequest{PeerURLs: []string{n.PeerURL}, IsLearner: true})
		if err := unless(err, rpctypes.ErrPeerURLExist); err != nil {
			return err
		}
		return s.updateFlags(ctx, n)
	})
	s.enlist(faulty, n)
	return n
}

// updateFlags gives a joining member the flags that etcdctl member add would print now.
func (s *sim) updateFlags(ctx context.Context, n *node) error {
	_, members, err := s.listMembers(ctx)
	if err != nil {
		return err
	}
	var pairs []string
	for i, m := range members {
		name := cmp.Or(m.Name, fmt.Sprint("unstarted", i))
		if m == entryOf(members, n) {
			name = n.Name
		}
		pairs = append(pairs, name+"="+m.PeerURLs[0])
	}
	s.locked(func() {
		n.initial = []string{"--initial-cluster=" + strings.Join(pairs, ","), "--initial-cluster-state=existing"}
	})
	return nil
}

func (s *sim) promote(n *node) {
	s.insist("promote "+n.Name, func(ctx context.Context) error { return s.tryPromotion(ctx, n) })
}

func (s *sim) tryPromotion(ctx context.Context, n *node) error {
	client, members, err := s.listMembers(ctx)
	m := entryOf(members, n)
	switch {
	case err != nil:
		return err
	case m == nil && !slices.Contains(s.all(), n): // the cluster has removed it meanwhile
		return nil
	case m == nil:
		return errors.New("it is not listed")
	case m.IsLearner:
		_, err = client.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: m.ID})
	}
	if err == nil {
		s.note("the operator has promoted %s", n)
	}
	return err
}

// remove removes a member, and then stops it. It keeps the last voter.
func (s *sim) remove(n *node) {
	s.note("the operator removes %s", n)
	s.locked(func() { n.leaving = true })
	last := false
	s.insist("remove "+n.Name, func(ctx context.Context) error {
		client, members, err := s.listMembers(ctx)
		m := entryOf(members, n)
		last = m != nil && !m.IsLearner && countVoters(members) == 1
		if m != nil && !last {
			_, err = client.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: m.ID})
		}
		return err
	})
	s.locked(func() { n.leaving = !last })
	if !last {
		s.retire(n)
	}
}
