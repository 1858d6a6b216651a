package bootstrap

import (
	"context"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
	"sluice/tests/testkit/bubble"
)

// laggingPeer lists the second member only after it has applied its addition.
type laggingPeer struct{ applies time.Time }

func (p laggingPeer) Cluster(context.Context, []string) (uint64, []ask.Member, error) {
	list := []ask.Member{
		{ID: 1, Name: "m1", PeerURLs: []string{"http://127.0.0.1:1"}}, {ID: 2, PeerURLs: []string{"http://127.0.0.1:2"}},
	}
	if time.Now().Before(p.applies) {
		list = list[:1]
	}
	return 7, list, nil
}

func (laggingPeer) Version(context.Context, []string) (server, cluster string, err error) {
	return "3.7.3", "3.7.0", nil
}

func (laggingPeer) DowngradeEnabled(context.Context, []string) (bool, error) { return false, nil }

func TestJoinWaitsBrieflyForAPeerToApplyTheAddition(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := Config{
			Name: "m2", InitialCluster: "m1=http://127.0.0.1:1,m2=http://127.0.0.1:2", Logger: zap.NewNop(),
			Version: members.Version{Major: 3, Minor: 7}, RequestTimeout: time.Second,
			Peers: laggingPeer{time.Now().Add(time.Second)},
		}
		if id, err := c.join(t.Context()); err != nil || id.local != 2 {
			t.Errorf("joined as member %d: %v", id.local, err)
		}
		c.Peers = laggingPeer{time.Now().Add(time.Hour)}
		if _, err := c.join(t.Context()); err == nil || !strings.Contains(err.Error(), "member count is unequal") {
			t.Errorf("a member that was never added: %v", err)
		}
	})
}
