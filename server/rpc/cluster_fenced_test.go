package rpc

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/stages/apply/members"
)

// withFencedPeer is a member of three connected voters, one of which is fenced.
type withFencedPeer struct {
	*testMember
	fenced uint64
}

func (withFencedPeer) ActiveSince(uint64) time.Time                   { return time.Unix(1, 0) }
func (withFencedPeer) CheckAdd(context.Context, members.Member) error { return nil }
func (m withFencedPeer) PeerFenced(id uint64) bool                    { return id == m.fenced }

func TestStrictCheckDoesNotCountFencedVoters(t *testing.T) {
	const fenced, sound = 2, 3
	m := withFencedPeer{newTestMember(t), fenced}
	for _, id := range []uint64{fenced, sound} {
		voter := members.Member{ID: id, Name: "started", PeerURLs: []string{fmt.Sprint("http://127.0.0.1:", id)}}
		if r, err := m.ProposeConfChange(t.Context(), members.Add(voter), nil); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
	}
	s := &clusterServer{Server: &Server{m: m, cfg: Config{StrictReconfig: true, Now: time.Now}}}
	if err := s.mayRemove(sound); !errors.Is(err, rpctypes.ErrGRPCUnhealthy) {
		t.Errorf("removing a sound voter: %v", err)
	}
	if err := s.mayAdd(false); !errors.Is(err, rpctypes.ErrGRPCUnhealthy) {
		t.Errorf("adding a voter: %v", err)
	}
	if err := s.mayRemove(fenced); err != nil {
		t.Errorf("removing the fenced voter: %v", err)
	}
}
