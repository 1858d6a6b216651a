package simulation

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/simulation/cluster"
)

// volumeCopy is the directory of a member at some moment.
type volumeCopy struct {
	of    *node
	at    time.Time
	image cluster.Image
}

const copiesMax = 15

// takeCopies copies one directory after another, as a backup tool does. Some tools freeze the member meanwhile.
func (s *sim) takeCopies(faulty context.Context) {
	d := s.dice("copies")
	gap, freeze := scale(d, 2*time.Second, 8*time.Second), time.Duration(0)
	if s.copies && len(s.faults) > 0 {
		freeze = pick(d, 0, 4*time.Second)
	}
	for i := 0; i < copiesMax && (s.copies || i < s.voters) && sleep(faulty, upTo(d, gap)); i++ {
		nodes := s.all()
		n := nodes[i%len(nodes)]
		taken := volumeCopy{n, time.Now(), n.Copy()}
		s.locked(func() { s.volumeCopies = append(s.volumeCopies, taken) })
		if freeze > 0 {
			lasts := upTo(d, freeze)
			s.note("%s is frozen for %v, for a copy of its directory", n, round(lasts))
			resume := s.onProcess(n, (*cluster.Process).Pause)
			time.Sleep(lasts)
			resume()
		}
	}
}

// newestCopies returns the newest copy of each member among these, the oldest first.
func newestCopies(copies []volumeCopy) (newest []volumeCopy) {
	for _, c := range copies {
		newest = append(slices.DeleteFunc(newest, func(older volumeCopy) bool { return older.of == c.of }), c)
	}
	return newest
}

// goBackToCopies starts the cluster from the copies of some moment. That loses writes and repeats revisions, and
// members may refuse to run. The only promise is that those that serve agree.
func (s *sim) goBackToCopies(d dice) {
	nodes := s.all()
	retired := func(c volumeCopy) bool { return !slices.Contains(nodes, c.of) }
	usable := slices.DeleteFunc(slices.Clone(s.volumeCopies), retired)
	first := min(len(nodes), len(usable))
	copies := newestCopies(usable[:first+d.IntN(len(usable)-first+1)])
	if d.chance(0.3) { // or else they are restored in the order in which they were taken
		copies = subset(d, copies, len(copies))
	}
	s.locked(func() { s.rolledBack = true })
	ups := map[*node]func(){}
	for _, n := range nodes {
		ups[n] = s.takeDown(n, (*cluster.Process).Kill)
		s.locked(func() { n.refused = false })
	}
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	acknowledged := map[string]int64{} // guarded by s.mu
	interval, together := scale(d, 10*time.Millisecond, 100*time.Millisecond), 1+d.IntN(len(nodes))
	for i, c := range copies {
		if i >= max(together, len(nodes)/2+1) {
			time.Sleep(upTo(d, 10*time.Second))
		}
		s.note("%s starts from its copy of %s", c.of, s.at(c.at))
		c.of.Restore(c.image)
		ups[c.of]()
		clients.Go(func() { s.writeAfterCopies(ctx, c.of, interval, acknowledged) })
		clients.Go(func() { s.readAfterCopies(ctx, c.of, acknowledged) })
		delete(ups, c.of)
	}
	time.Sleep(4 * time.Second)
	cancel()
	clients.Wait()
	for n, up := range ups { // it has no copy
		s.locked(func() { n.refused = true })
		up()
	}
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

// readAfterCopies fails the run if a member keeps lacking a write that another one still has. All of them may lose it
// together, when a member returns from a copy with a later term.
func (s *sim) readAfterCopies(ctx context.Context, n *node, acknowledged map[string]int64) {
	for sleep(ctx, time.Second) {
		due := map[string]int64{}
		s.locked(func() { maps.Copy(due, acknowledged) })
		missing, ok := s.lacks(ctx, n, due)
		if !ok || len(missing) == 0 {
			continue
		}
		for _, other := range s.all() {
			theirs, ok := s.lacks(ctx, other, missing)
			if !ok || len(theirs) == len(missing) {
				continue
			}
			if still, ok := s.lacks(ctx, n, missing); ok && len(still) > len(theirs) {
				s.fail(membersAgree, "%s lacks %d acknowledged writes that %s has", n, len(still)-len(theirs), other)
			}
		}
	}
}

// lacks returns the writes, by key and revision, that a linearizable get through n does not show.
func (s *sim) lacks(ctx context.Context, n *node, writes map[string]int64) (missing map[string]int64, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	kv := clientv3.NewKVFromKVClient(pb.NewKVClient(s.office.to(n)), nil)
	got, err := kv.Get(ctx, afterCopiesPrefix, clientv3.WithPrefix())
	if err != nil {
		return nil, false
	}
	s.count(countAgreed, 1)
	missing = maps.Clone(writes)
	for _, found := range got.Kvs {
		if missing[string(found.Key)] == found.ModRevision {
			delete(missing, string(found.Key))
		}
	}
	return missing, true
}
