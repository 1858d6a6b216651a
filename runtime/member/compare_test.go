package member

import (
	"sync/atomic"
	"testing"
	"time"

	"sluice/runtime/start/compare"
	"sluice/stages/replicate/peer"
	"sluice/tests/testkit/wait"
)

// interceptComparisons makes a member, from its next start, call before with each request for its digest.
func (c *cluster) interceptComparisons(i int, before func() error) {
	connect := c.configs[i].Network
	c.configs[i].Network = func(n NetworkConfig) (Network, error) {
		serve := n.Answers[compare.Call]
		n.Answers[compare.Call] = func(request []byte) ([]byte, error) {
			if err := before(); err != nil {
				return nil, err
			}
			return serve(request)
		}
		return connect(n)
	}
}

func TestStrayMemberIsFencedOnceItsPeersCanCompare(t *testing.T) {
	withCopies(t, 3, func(c *copies) {
		var mute [2]atomic.Bool
		for i := range mute {
			c.interceptComparisons(i, func() error {
				if mute[i].Load() {
					return peer.ErrNoHandler
				}
				return nil
			})
		}
		c.take(0, 1)
		c.elect()
		c.puts(2, 30)
		c.take(2)
		// Only the fingerprints differ if the new history has the same term. After a split vote, the logs contradict.
		for term, again := c.members[2].Term(), true; again; again = c.members[0].Term() != term {
			c.goBack()
			c.start(0)
			c.start(1)
			c.ready(0)
			c.ready(1)
		}
		c.puts(0, 60)
		mute[0].Store(true)
		mute[1].Store(true)
		began := time.Now()
		stray := c.start(2)
		c.ready(2)
		if took := time.Since(began); took >= c.configs[2].Election {
			c.t.Errorf("peers that cannot compare have held up the start for %v", took)
		}

		for i := range mute {
			mute[i].Store(false)
			wait.Advance(time.Minute)
			if stray.Fenced() == nil || len(c.serving()) != 2 {
				c.t.Fatalf("with %d peers that compare, the members %v serve", i+1, c.serving())
			}
		}
		if marker, _ := stray.fence.Marker(); marker.Precautionary() {
			c.t.Errorf("the member is not outvoted: %s", marker)
		}
	})
}

func TestUnresponsivePeersDoNotHoldUpAStart(t *testing.T) {
	for silent, limit := range map[int]time.Duration{1: 500 * time.Millisecond, 2: 1500 * time.Millisecond} {
		withCopies(t, 3, func(c *copies) {
			c.stopAll()
			for i := range silent {
				c.interceptComparisons(i, func() error { return errSilent })
			}
			c.start(0)
			c.start(1)
			c.ready(0)
			c.ready(1)
			began := time.Now()
			c.start(2)
			c.ready(2)
			if took := time.Since(began); took > limit || len(c.serving()) != 3 {
				c.t.Errorf("beside %d silent peers, the start took %v, and the members %v serve", silent, took, c.serving())
			}
		})
	}
}
