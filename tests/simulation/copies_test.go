package simulation

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/simulation/cluster"
)

// takeCopies copies each directory once, as a backup tool does that snapshots one volume after another. Some tools
// freeze the member meanwhile.
func (s *sim) takeCopies(faulty context.Context) {
	d := s.dice("copies")
	sleep(faulty, upTo(d, (s.lasts-s.elapsed())/2))
	gap, freeze := scale(d, 100*time.Millisecond, 5*time.Second), time.Duration(0)
	if s.copies {
		freeze = pick(d, 0, 3*time.Second, 5*time.Second)
	}
	nodes := s.all()
	for _, n := range subset(d, nodes, len(nodes)) {
		image := n.Copy()
		s.locked(func() { n.copy = image })
		s.note("the directory of %s is copied", n)
		if freeze > 0 {
			resume := s.onProcess(n, (*cluster.Process).Pause)
			time.Sleep(upTo(d, freeze))
			resume()
		}
		time.Sleep(upTo(d, gap))
	}
}

// goBackToCopies starts all members from their copies, in any order. That loses writes and repeats revisions, and members
// may refuse to run. The only promise is that those that serve agree.
func (s *sim) goBackToCopies() {
	s.note("the operator puts all directories back to their copies")
	s.locked(func() { s.rolledBack = true })
	d, nodes := s.dice("going back"), s.all()
	var ups []func()
	for _, n := range subset(d, nodes, len(nodes)) {
		ups = append(ups, s.takeDown(n, (*cluster.Process).Kill))
		n.Restore(n.copy)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	acknowledged := map[string]int64{} // guarded by s.mu
	interval := scale(d, 10*time.Millisecond, 200*time.Millisecond)
	for _, n := range nodes {
		clients.Go(func() { s.writeAfterCopies(ctx, n, interval, acknowledged) })
		clients.Go(func() { s.readAfterCopies(ctx, n, acknowledged) })
	}
	for _, up := range ups {
		up()
		time.Sleep(pick(d, 0, upTo(d, 15*time.Second)))
	}
	time.Sleep(10 * time.Second)
	cancel()
	clients.Wait()
}

const afterCopiesPrefix = "/after-copies/"

func (s *sim) writeAfterCopies(ctx context.Context, n *node, interval time.Duration, acknowledged map[string]int64) {
	for i := 0; sleep(ctx, interval); i++ {
		key := fmt.Sprint(afterCopiesPrefix, n, "/", i)
		_ = within(ctx, attemptTimeout, func(ctx context.Context) error {
			revision, err := s.office.to(n).put(ctx, key, "")
			if err == nil {
				s.locked(func() { acknowledged[key] = revision })
			}
			return err
		})
	}
}

// readAfterCopies fails the run if a member's linearizable get lacks a write since the copies came back.
func (s *sim) readAfterCopies(ctx context.Context, n *node, acknowledged map[string]int64) {
	kv := clientv3.NewKVFromKVClient(pb.NewKVClient(s.office.to(n)), nil)
	for sleep(ctx, time.Second) {
		due := map[string]int64{}
		s.locked(func() { maps.Copy(due, acknowledged) })
		_ = within(ctx, attemptTimeout, func(ctx context.Context) error {
			got, err := kv.Get(ctx, afterCopiesPrefix, clientv3.WithPrefix())
			if err != nil {
				return err
			}
			s.count(countAgreed, 1)
			for _, found := range got.Kvs {
				if due[string(found.Key)] == found.ModRevision {
					delete(due, string(found.Key))
				}
			}
			for key, revision := range due {
				s.fail(membersAgree, "%s lacks %d acknowledged writes, such as %s at revision %d", n, len(due), key, revision)
			}
			return nil
		})
	}
}
