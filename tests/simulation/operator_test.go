package simulation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/tests/simulation/cluster"
)

// task is something that an operator does to a member. Tasks run one at a time, beside the faults.
type task struct {
	name string
	run  func(s *sim, faulty context.Context, d dice, n *node)
}

func (t task) String() string { return t.name }

func (w *world) possibleTasks() []task {
	tasks := []task{
		{"restart", (*sim).restart},
		{"rolling restart", (*sim).restartAll},
		{"move the leader", (*sim).moveLeader},
		{"defragment and save a snapshot", (*sim).maintain},
		{"add and remove members", (*sim).changeMembers},
	}
	if w.voters >= 3 {
		tasks = append(tasks, task{"lose or damage a member's data", (*sim).harmData})
	}
	return tasks
}

// operate runs the world's tasks until the faults end.
func (s *sim) operate(faulty context.Context) {
	d := s.dice("operator")
	for len(s.tasks) > 0 && sleep(faulty, upTo(d, s.gapMax)) {
		pick(d, s.tasks...).run(s, faulty, d, s.victim(d))
	}
}

func (s *sim) restart(faulty context.Context, d dice, n *node) {
	down := upTo(d, s.troubleMax)
	s.note("the operator stops %s for %v", n, round(down))
	defer s.takeDown(n, stop)()
	sleep(faulty, down)
}

func (s *sim) restartAll(faulty context.Context, d dice, _ *node) {
	for _, n := range s.all() {
		s.note("the operator restarts %s", n)
		s.takeDown(n, stop)()
		if !sleep(faulty, time.Second+upTo(d, 5*time.Second)) {
			return
		}
	}
}

func (s *sim) moveLeader(faulty context.Context, _ dice, n *node) {
	var leader *node
	var request pb.MoveLeaderRequest
	s.locked(func() {
		leader, request.TargetID = s.health.leader, n.id
		s.health.chosen, s.health.chosenAt = n, time.Now()
	})
	if leader == nil || leader == n {
		return
	}
	s.note("the operator moves the leadership from %s to %s", leader, n)
	_ = within(faulty, attemptTimeout, func(ctx context.Context) error { // a fault may prevent it
		_, err := pb.NewMaintenanceClient(s.office.to(leader)).MoveLeader(ctx, &request)
		return err
	})
}

func (s *sim) maintain(faulty context.Context, _ dice, n *node) {
	maintenance := pb.NewMaintenanceClient(s.office.to(n))
	s.note("the operator defragments %s and saves its snapshot", n)
	_ = within(faulty, 30*time.Second, func(ctx context.Context) error { // a fault may prevent it
		if _, err := maintenance.Defragment(ctx, &pb.DefragmentRequest{}); err != nil {
			return err
		}
		snapshot, err := maintenance.Snapshot(ctx, &pb.SnapshotRequest{})
		for err == nil {
			_, err = snapshot.Recv()
		}
		if errors.Is(err, io.EOF) {
			s.count(countSnapshots, 1)
		}
		return err
	})
}

// harmData empties a voter's directory, puts an older copy back, or changes a stored value. Raft can only survive that
// if the other voters have everything, so it waits for a moment when they are all healthy.
func (s *sim) harmData(faulty context.Context, d dice, n *node) {
	var possible bool
	var older cluster.Image
	s.locked(func() {
		possible = n.voter && n.healthy() && s.othersAreHealthy(n) && s.health.voters >= 3 && s.health.disturbances == 0
		for _, c := range s.volumeCopies {
			if c.of == n {
				older = c.image
			}
		}
	})
	if !possible {
		return
	}
	began := time.Now()
	up := s.takeDown(n, stop)
	untrouble := s.trouble(n)
	defer untrouble()
	s.locked(func() { n.suspect, possible = true, !s.disturbedSince(began) && s.othersAreHealthy(n) })
	switch harm := d.IntN(3); {
	case harm == 0 && older != nil && possible:
		s.note("the operator puts the directory of %s back to its copy", n)
		n.Restore(older)
		s.forgetOutages(n)
	case harm == 1 && s.auto:
		s.note("%s loses its data", n)
		n.Restore(nil)
		s.forgetOutages(n)
	default:
		s.note("a stored value of %s changes", n)
		s.changeValue(d, n)
	}
	up()
	if !s.awaitService(n) {
		s.note("the operator replaces %s", n)
		s.remove(n)
		s.promote(s.addLearner(faulty, "voter"))
	}
}

func (s *sim) othersAreHealthy(n *node) bool {
	return !slices.ContainsFunc(s.nodes, func(x *node) bool { return x != n && x.voter && !x.healthy() })
}

// awaitService reports whether a suspect member takes writes again, before its operator loses patience.
func (s *sim) awaitService(n *node) (serves bool) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for refused := false; !refused && !serves && sleep(ctx, time.Second); {
		serves = within(ctx, attemptTimeout, func(ctx context.Context) error {
			if err := s.checkUndamaged(ctx, n); err != nil {
				return err
			}
			_, err := s.office.to(n).put(ctx, "k", "")
			return err
		}) == nil
		s.locked(func() { refused = n.refused })
	}
	s.locked(func() { n.suspect = !serves })
	return serves
}

// checkUndamaged compares a member's hash with that of any other.
func (s *sim) checkUndamaged(ctx context.Context, n *node) error {
	own, err := s.hashOf(ctx, n, 0)
	if err != nil {
		return err
	}
	for _, other := range s.all() {
		theirs, err := s.hashOf(ctx, other, own.HashRevision)
		if other != n && err == nil && theirs.CompactRevision == own.CompactRevision && theirs.Hash == own.Hash {
			return nil
		}
	}
	return fmt.Errorf("no peer has the hash of %s", n)
}
