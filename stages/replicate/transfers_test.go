package replicate

import "testing"

// snapshotScene is a leader with a follower that needs a snapshot. Its heartbeats pass, but its snapshots are lost.
type snapshotScene struct {
	*cluster
	leader, follower *member
}

func newSnapshotScene(t *testing.T) *snapshotScene {
	s := &snapshotScene{cluster: newCluster(t, 3, func(s *Settings) { tiny(s); s.CatchUpEntries = 50 })}
	s.leader = s.elect()
	s.follower = s.others(s.leader)[0]
	s.isolate(s.follower.c.set.ID)
	s.write(s.leader, 200)
	s.heal()
	s.loseSnapshots = true
	return s
}

// send waits until the leader wants a snapshot and offers one. It returns the ticks waited.
func (s *snapshotScene) send() (ticks int) {
	s.t.Helper()
	for s.leader.wants = false; !s.leader.wants; ticks++ {
		if ticks > 20*s.leader.c.set.ElectionTicks {
			s.t.Fatal("no snapshot is wanted")
		}
		s.tick(1)
	}
	s.leader.c.offered(s.leader.snapshot(s.leader.index))
	s.run()
	for i := 0; len(s.leader.c.sending) == 0; i++ {
		if i > 5 {
			s.t.Fatal("the snapshot is not sent")
		}
		s.tick(1)
	}
	return ticks
}

// checkNothingKept checks that the leader keeps neither the snapshot at index nor the log after it.
func (s *snapshotScene) checkNothingKept(index uint64) {
	s.t.Helper()
	s.write(s.leader, 200)
	if l := s.leader; l.c.log.offer != nil || l.spent != index || l.c.log.past.index <= index {
		s.t.Fatalf("snapshot %d: offer %v, last ended %d, log kept after %d",
			index, l.c.log.offer, l.spent, l.c.log.past.index)
	}
}

func TestRefusedSnapshotIsReleasedAndRetriedWithBackoff(t *testing.T) {
	s := newSnapshotScene(t)
	election := s.leader.c.set.ElectionTicks
	for i, want := range []int{0, 0, 1, 2, 4, 8, 8} {
		if got := s.send() / election; got != want {
			t.Errorf("attempt %d came after %d election timeouts, want %d", i, got, want)
		}
		s.leader.c.peer(PeerInput{Snapshot: SnapshotFailed, To: s.follower.c.set.ID})
		s.leader.turn(s.cluster)
		s.checkNothingKept(s.leader.index)
	}
	s.loseSnapshots = false
	s.send()
	s.settle(s.leader, s.follower)
	s.tick(2)
	if n := len(s.leader.c.retries.followers); n != 0 {
		t.Errorf("%d followers are still backed off", n)
	}
}

func TestLogIsNotKeptForAReceiverThatFellSilent(t *testing.T) {
	s := newSnapshotScene(t)
	s.send()
	index, silence := s.leader.index, (silenceElections+1)*s.leader.c.set.ElectionTicks
	s.tick(silence)
	s.write(s.leader, 200)
	if kept := s.leader.c.log.past.index; kept > index {
		t.Fatalf("the log is kept after %d, but a responsive follower is receiving snapshot %d", kept, index)
	}
	s.isolate(s.follower.c.set.ID)
	s.tick(silence)
	s.checkNothingKept(index)
}

func TestOfferThatNoFollowerTakesEnds(t *testing.T) {
	c := newCluster(t, 3, tiny)
	l := c.elect()
	l.c.offered(l.snapshot(l.index))
	c.tick(offerElections*l.c.set.ElectionTicks + 1)
	if l.c.log.offer != nil || l.spent == 0 {
		t.Errorf("offer %v, last ended %d", l.c.log.offer, l.spent)
	}
}

func TestSnapshotThatTookLongToCreateMayTakeLongToInstall(t *testing.T) {
	s := newSnapshotScene(t)
	l, f := s.leader, s.follower
	smallBacklog(&f.c.set)
	s.loseSnapshots, f.slow = false, true
	election := l.c.set.ElectionTicks
	for l.wants = false; !l.wants; {
		s.tick(1)
	}
	s.tick(100 * election)
	l.c.offered(l.snapshot(l.index))
	s.run()
	index := l.index
	s.write(l, 200)
	s.tick((installElections + 300) * election)
	s.write(l, 200)
	if kept, has := l.c.log.past.index, f.c.log.last(); kept > has {
		t.Fatalf("the log is kept after %d, but the follower that installs the snapshot is at %d", kept, has)
	}
	s.tick(110 * election)
	s.checkNothingKept(index)
}

func TestSlowSnapshotOutlastsAShortSilenceOfItsFollower(t *testing.T) {
	for name, silentAfterOffer := range map[string]bool{"during its creation": false, "on offer": true} {
		t.Run(name, func(t *testing.T) {
			s := newSnapshotScene(t)
			l, f, election := s.leader, s.follower, s.leader.c.set.ElectionTicks
			s.loseSnapshots = false
			for l.wants = false; !l.wants; {
				s.tick(1)
			}
			begun := l.snapshot(l.index)
			s.tick(40 * election)
			s.isolate(f.c.set.ID)
			s.tick(5 * election)
			s.write(l, 200)
			if silentAfterOffer {
				l.c.offered(begun)
				s.tick(2 * offerElections * election)
			}
			s.heal()
			s.tick(2)
			if !silentAfterOffer {
				l.c.offered(begun)
			}
			s.run()
			s.tick(election)
			if has, want := f.c.log.last(), l.c.log.last(); has != want {
				t.Errorf("the follower is at %d of %d; the log is kept after %d", has, want, l.c.log.past.index)
			}
		})
	}
}
