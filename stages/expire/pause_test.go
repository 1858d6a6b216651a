package expire

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice/tests/testkit/bubble"
)

// pausable is a leader whose clock can jump ahead while nothing runs. The times of world leave these pauses out.
type pausable struct {
	*world
	paused atomic.Int64
}

func withPausable(t *testing.T, test func(*testing.T, *pausable)) {
	bubble.Test(t, func(t *testing.T) {
		p := &pausable{}
		p.world = newWorld(t, 100, func(c *Config) {
			running := c.Now
			c.Now = func() int64 { return running() + p.paused.Load() }
			c.Checkpoint, c.CheckpointInterval = true, time.Minute
		})
		defer p.close()
		p.lead(2)
		test(t, p)
	})
}

func (p *pausable) pause(d time.Duration) {
	synctest.Wait()
	p.paused.Add(int64(d))
}

func (p *pausable) wantRevoked(id int64, from, to time.Duration) {
	p.t.Helper()
	time.Sleep(time.Until(p.start.Add(to)))
	synctest.Wait()
	if at := p.at(id); at < from {
		p.t.Errorf("lease %d was revoked after running for %v, want at least %v", id, at, from)
	}
}

func TestPauseDoesNotCountAgainstALease(t *testing.T) {
	for _, fresh := range []bool{true, false} {
		withPausable(t, func(t *testing.T, p *pausable) {
			p.change(Change{Kind: Granted, ID: 1, TTL: 10}, Change{Kind: Granted, ID: 2, TTL: 10})
			time.Sleep(3 * time.Second)
			p.pause(time.Hour)
			p.set(func() { p.fresh = fresh })
			if _, left, err := p.stage.TimeToLive(t.Context(), 1); left != 6 || err != nil {
				t.Errorf("%d s left, want 6: %v", left, err)
			}
			if ttl, err := p.stage.Renew(t.Context(), 2); ttl != 10 || err != nil {
				t.Errorf("renewal: %d, %v", ttl, err)
			}
			p.change(Change{Kind: Granted, ID: 3, TTL: 10})
			p.wantRevoked(1, 9500*time.Millisecond, 10*time.Second)
			p.wantRevoked(2, 13*time.Second, 13200*time.Millisecond)
			p.wantRevoked(3, 13*time.Second, 13200*time.Millisecond)
		})
	}
}

func TestRepeatedPausesDoNotKeepAnAbandonedLease(t *testing.T) {
	for _, length := range []time.Duration{50 * time.Millisecond, 700 * time.Millisecond, time.Hour} {
		withPausable(t, func(t *testing.T, p *pausable) {
			p.change(Change{Kind: Granted, ID: 1, TTL: 10})
			p.set(func() { p.fresh = false })
			const tick = 100 * time.Millisecond
			ticks := int(10*time.Second/min(tick+length, 500*time.Millisecond)) + 1
			for i := range ticks { // the member gets to run only once between two pauses
				p.set(func() {
					if _, revoked := p.revoked[1]; revoked && i < ticks-1 {
						t.Fatalf("pauses of %v: revoked after %d of %d", length, i, ticks)
					}
				})
				p.pause(length)
				time.Sleep(tick)
				synctest.Wait()
			}
			p.at(1)
		})
	}
}

// Another leader may have revoked the lease during the pause.
func TestPausedLeaderConfirmsItsLeadershipBeforeItResponds(t *testing.T) {
	withPausable(t, func(t *testing.T, p *pausable) {
		p.change(Change{Kind: Granted, ID: 1, TTL: 10})
		p.set(func() { p.fresh = false })
		if _, err := p.stage.Renew(t.Context(), 1); err != nil { // this confirmation must not outlast the pause
			t.Fatal(err)
		}
		p.pause(time.Minute)
		p.set(func() { p.barrier = context.DeadlineExceeded })
		if _, left, err := p.stage.TimeToLive(t.Context(), 1); !errors.Is(err, ErrNotPrimary) {
			t.Errorf("%d s left: %v", left, err)
		}
		if ttl, err := p.stage.Renew(t.Context(), 1); !errors.Is(err, ErrNotPrimary) {
			t.Errorf("renewal: %d, %v", ttl, err)
		}
	})
}

func TestPauseDoesNotReviveAnExpiredLease(t *testing.T) {
	withPausable(t, func(t *testing.T, p *pausable) {
		p.change(Change{Kind: Granted, ID: 1, TTL: 2})
		p.set(func() { p.lose = true })
		time.Sleep(3 * time.Second)
		p.pause(time.Minute)
		p.set(func() { p.lose = false })
		if _, err := p.stage.Renew(t.Context(), 1); !errors.Is(err, ErrNotFound) {
			t.Errorf("renewal: %v", err)
		}
		if at := p.at(1); at > 3200*time.Millisecond {
			t.Errorf("the revocation that timed out during the pause was repeated after %v", at)
		}
	})
}

func TestCheckpointLeavesOutAPause(t *testing.T) {
	withPausable(t, func(t *testing.T, p *pausable) {
		p.change(Change{Kind: Granted, ID: 1, TTL: 600})
		time.Sleep(61 * time.Second)
		p.pause(5 * time.Minute)
		time.Sleep(time.Minute)
		p.set(func() {
			if want := []Checkpoint{{1, 540}, {1, 480}}; !slices.Equal(p.records, want) {
				t.Errorf("checkpoints %v, want %v", p.records, want)
			}
		})
	})
}
