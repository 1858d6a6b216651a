package archive

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice/stages/apply/members"
)

// A second history beside the first would make the cluster look like two, and stop --initial-restore=latest.
func TestMemberThatCannotDialItsPeersStartsNoSecondHistory(t *testing.T) {
	for seed := range uint64(12) { // it picks the learners, the leader and the member
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inWorld(t, seed, func(w *world) {
				w.keep, w.pause, w.valueBytes = time.Hour, 8, 20
				w.main = w.newCluster(pick(w.random, 3, 5), nil)
				for _, m := range w.main.members {
					m.start()
				}
				w.advance(time.Minute)
				history := w.main.members[0].status().History

				deaf := pick(w.random, w.main.members[1:]...)
				deaf.kill()
				must(w.t, ForgetHistory(deaf.dir))
				deaf.cannotDial.Store(true)
				deaf.start()
				w.advance(time.Minute)
				deaf.cannotDial.Store(false)
				w.advance(time.Minute)

				for _, m := range w.main.members {
					if got := m.status(); got.History != history || got.Error != "" {
						w.t.Errorf("member %d has %+v, want the history %s and no error", m.id, got, history)
					}
				}
				w.checkNewest(0)
			})
		})
	}
}

func TestTemporaryRefusalIsNoResponse(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.keep, w.pause, w.valueBytes = time.Hour, 8, 20
		w.main = w.newCluster(3, nil)
		for _, m := range w.main.members {
			m.start()
		}
		w.advance(time.Minute)
		synctest.Wait()
		m, peer := w.main.members[0], w.main.members[1]
		check := func(situation string) {
			got := m.stage.historyOf(w.t.Context(), members.Member{ID: peer.id})
			if got.received {
				w.t.Errorf("%s: got %+v, which says that the peer has no history", situation, got)
			}
		}
		m.cannotDial.Store(true)
		m.recovers.Store(true)
		check("just before a reconnection")
		peer.stopping.Store(true)
		check("the peer is stopping")
	})
}

func TestMemberThatCannotDialItsPeersWritesToNoHistoryThatOnlyItKnows(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inWorld(t, seed, func(w *world) {
				w.keep, w.pause, w.valueBytes = time.Hour, 8, 20
				w.main = w.newCluster(pick(w.random, 3, 5), nil)
				for _, m := range w.main.members {
					m.learner = false
				}
				first := w.main.members[0]
				w.main.term.Store(1)
				w.main.leader.Store(first.id)
				for _, m := range slices.Backward(w.main.members) {
					m.start()
				}
				synctest.Wait() // the leader names a history, and its peers have not polled it yet
				abandoned := first.status().History
				first.kill()
				w.advance(10 * time.Second)
				if next := w.main.members[1].status().History; abandoned == "" || next <= abandoned {
					w.t.Fatalf("the peers have the history %q, want a later one than %q", next, abandoned)
				}

				first.cannotDial.Store(true)
				first.start()
				w.advance(time.Minute)
				first.cannotDial.Store(false)
				w.advance(time.Minute)
				w.checkNewest(0)
				w.bucket.mu.Lock()
				defer w.bucket.mu.Unlock()
				for name := range w.bucket.objects {
					if strings.HasPrefix(name, abandoned) {
						w.t.Fatalf("the abandoned history has the object %s", name)
					}
				}
			})
		})
	}
}

func TestMemberAmongEtcdMembersStartsAHistory(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.keep, w.pause, w.valueBytes = time.Hour, 8, 20
		w.main = w.newCluster(3, nil)
		sluice, etcd, down := w.main.members[0], w.main.members[1], w.main.members[2]
		etcd.etcd, etcd.learner, down.learner = true, false, false
		sluice.start()
		w.main.put(w.valueBytes, false)
		w.advance(time.Minute)
		if got := sluice.status(); got.History == "" || got.Index == 0 {
			w.t.Errorf("nothing is archived: %+v", got)
		}
	})
}
