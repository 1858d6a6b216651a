package compat

import (
	"context"
	"errors"
	"testing"

	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
)

type peer struct {
	server  string
	cluster uint64
	err     error
}

func (p peer) Version(context.Context, []string) (server, cluster string, err error) {
	return p.server, "3.5.0", p.err
}

func (p peer) Cluster(context.Context, []string) (uint64, []ask.Member, error) {
	return p.cluster, nil, p.err
}

func TestOnlyOldPeersOfTheSameClusterAreRefused(t *testing.T) {
	for p, refused := range map[peer]bool{
		{server: "3.4.23", cluster: 1}: true,
		{server: "3.5.16", cluster: 1}: true,
		{server: "3.5.16", cluster: 2}: false,
		{server: "3.6.0", cluster: 1}:  false,
		{err: errors.New("down")}:      false,
	} {
		if err := checkPeers(t.Context(), p, 1, []members.Member{{ID: 2}}); errors.Is(err, ErrOldPeer) != refused {
			t.Errorf("%+v: %v", p, err)
		}
	}
}
