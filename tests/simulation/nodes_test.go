package simulation

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/server/embed"
	"sluice/stages/persist/wal"
	"sluice/tests/simulation/cluster"
)

// node is a member with its supervisor, which restarts it as systemd would. sim.mu guards the mutable fields.
type node struct {
	*cluster.Member
	dice dice   // of its supervisor
	role string // --learner-role

	initial []string         // the flags that list the cluster at its first start
	started bool             // at least once
	joiner  bool             // it is no founder
	process *cluster.Process // nil while it is down
	heldBy  int              // how many faults and tasks keep it down
	leaving bool             // the operator removes it
	retired bool             // it is no member any more
	suspect bool             // its data was damaged or is an older copy, so it may refuse to run
	refused bool             // it has done so

	standing
}

func (n *node) String() string { return n.Name }

// all returns the current nodes.
func (s *sim) all() []*node {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.nodes)
}

func machines(nodes []*node) (members []*cluster.Member) {
	for _, n := range nodes {
		members = append(members, n.Member)
	}
	return members
}

func (s *sim) newNode(role string) *node {
	m := s.cluster.NewMember()
	return &node{Member: m, dice: s.dice("supervisor of %s", m.Name), role: role, standing: standing{recovering: true}}
}

// enlist makes n known to clients and faults, and starts it.
func (s *sim) enlist(faulty context.Context, n *node) {
	s.locked(func() { s.nodes, s.names = append(s.nodes, n), append(s.names, n.Name) })
	go s.supervise(faulty, n)
}

// retire forgets a member that was removed, and stops it.
func (s *sim) retire(n *node) {
	s.locked(func() {
		n.retired = true
		s.nodes = slices.DeleteFunc(s.nodes, func(x *node) bool { return x == n })
	})
	s.takeDown(n, (*cluster.Process).Kill)
}

// found starts the voters, enables authentication and adds the learners.
func (s *sim) found(faulty context.Context) {
	if err := os.WriteFile(s.jwtKeyFile(), []byte(rand.Text()+rand.Text()), 0o600); err != nil {
		panic(err)
	}
	var founders []*node
	for range s.voters {
		founders = append(founders, s.newNode("voter"))
	}
	for _, n := range founders {
		n.initial = []string{cluster.InitialCluster(machines(founders)...), "--initial-cluster-state=new"}
		s.enlist(faulty, n)
	}
	s.insist("found the cluster", func(ctx context.Context) error {
		for _, n := range founders {
			if _, err := pb.NewKVClient(s.office.to(n)).Range(ctx, &pb.RangeRequest{Key: []byte("k")}); err != nil {
				return err
			}
		}
		return nil
	})
	if s.auth {
		s.enableAuthentication()
	}
	for range s.learners {
		role := "replica"
		if s.replacesDead {
			role = "standby"
		}
		s.addLearner(faulty, role)
	}
	s.note("the cluster is founded")
	s.lasts += s.elapsed()
}

func (s *sim) jwtKeyFile() string { return filepath.Join(s.cluster.Dir, "jwt.key") }

// flagsOf returns the flags of a node's next start.
func (s *sim) flagsOf(n *node) []string {
	flags := append([]string{
		"--bcrypt-cost=4", "--max-learners=5", "--volume-reserve-bytes=1MiB", "--learner-role=" + n.role,
		"--transport=" + pick(n.dice, "native", "native", "grpc-go"),
	}, s.flags...)
	if s.archive {
		flags = append(flags, "--archive-url="+filepath.Join(s.cluster.Dir, "archive"), "--archive-keep=1m")
	}
	if s.backups {
		flags = append(flags, "--backup-dir="+n.Dir+".backups", "--backup-interval=20s", "--backup-keep=2")
	}
	if s.jwt {
		flags = append(flags, "--auth-token=jwt,sign-method=HS256,priv-key="+s.jwtKeyFile())
	}
	if s.traced {
		flags = append(flags, "--distributed-tracing-sampling-rate=50000")
	}
	if s.audited {
		flags = append(flags, "--audit-log="+n.Dir+".audit", "--audit-level=writes")
	}
	if s.auto {
		return append(flags, cluster.InitialCluster(machines(s.nodes)...), "--initial-cluster-state=auto")
	}
	return append(flags, n.initial...)
}

// supervise keeps a node running until it is retired.
func (s *sim) supervise(faulty context.Context, n *node) {
	for {
		var p *cluster.Process
		var retired, empty bool
		s.locked(func() {
			retired = n.retired
			if !retired && n.heldBy == 0 && !n.refused {
				empty = !n.started
				n.started, p = true, n.Start(s.flagsOf(n)...)
				n.process, n.counters = p, map[string]int{}
			}
		})
		if retired {
			return
		}
		if p == nil {
			time.Sleep(20 * time.Millisecond)
			continue
		}
		s.mayCrash(faulty, n, p, empty)
		err := p.Wait()
		s.locked(func() { n.process, n.recovering, n.troubledAt = nil, true, time.Now() })
		s.judgeExit(n, err)
	}
}

// judgeExit fails the run if a member has stopped without a good reason.
func (s *sim) judgeExit(n *node, err error) {
	if err == nil || errors.Is(err, cluster.ErrKilled) {
		return
	}
	s.note("%s exits: %v", n, err)
	var suspect, leaving, stalled bool
	s.locked(func() {
		suspect, leaving, stalled = n.suspect || s.rolledBack, n.leaving, s.disturbedSince(time.Now().Add(-outageMax))
	})
	switch {
	case errors.Is(err, embed.ErrRestart):
	case suspect:
		s.locked(func() { n.refused = true })
	case errors.Is(err, embed.ErrRemoved) && (leaving || s.replacesDead):
		s.retire(n)
	case n.joiner && !hasTerm(n):
		// Like etcd, it joins only if it reaches the cluster, and if its flags list today's members.
		time.Sleep(time.Second)
		_ = within(context.Background(), attemptTimeout, func(ctx context.Context) error { return s.updateFlags(ctx, n) })
	case stalled && (cluster.GaveUpOnDisk(err) || errors.Is(err, context.DeadlineExceeded)):
	default:
		s.fail(troubleEnds, "%s has its data, but exits: %v", n, err)
	}
}

// hasTerm reports whether a stopped node has ever stored a message of its cluster.
func hasTerm(n *node) bool {
	found, err := wal.Inspect(filepath.Join(n.Dir, "member", "wal"), wal.Snapshot{})
	return err == nil && !found.Recovery.Contents.HardState.IsZero()
}

// takeDown ends a node's process, and keeps it from starting until up is called.
func (s *sim) takeDown(n *node, end func(*cluster.Process)) (up func()) {
	var p *cluster.Process
	untrouble := s.trouble(n)
	s.locked(func() { p, n.heldBy = n.process, n.heldBy+1 })
	if p != nil {
		end(p)
	}
	return func() {
		s.locked(func() { n.heldBy-- })
		untrouble()
	}
}

func stop(p *cluster.Process) { _ = p.Stop() } // the supervisor judges the error
