package deterministic

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	shipped "sluice/runtime/member"
	"sluice/stages/apply/members"
	"sluice/stages/persist/wal/fault"
	"sluice/stages/replicate/peer/ask"
)

const (
	heartbeat     = 100 * time.Millisecond
	electionTicks = 4
	election      = electionTicks * heartbeat
	membersMax    = 5
	changeWaitMax = 8 * election   // after which the client of a membership change has left
	recoveryMax   = 200 * election // a healed cluster must make progress within this time
)

// simulation is one run.
type simulation struct {
	*scheduler
	ctx    context.Context
	dir    string
	counts *counts

	// Drawn from the seed.
	base          shipped.Config
	hazards       hazards
	healAt        time.Duration
	latency       time.Duration
	linkDelay     time.Duration // added to every message
	taskDelay     [tasks]time.Duration
	batchInterval time.Duration
	persistBatch  int // 0 for no limit
	valueBytesMax int
	origins       []origin // of membership changes
	programs      []program
	distant       bool // followers commit many entries before their leader
	refusing      bool // the machine of a crashed member stays up: it closes the connections, and refuses new ones
	tight         bool // the volumes have room for the log, but not for a second copy of the database

	members  []*member // every machine, including those that never joined or were removed
	founders []uint64
	readers  *readers            // nil in the scenarios without watches and leases
	links    map[[2]string]*link // by the names of the machines

	// The state of the checks.
	history      history
	leaders      map[uint64]*process
	newestTerm   uint64            // that had a leader
	onQuorumUpTo uint64            // the highest index that a member has committed
	commits      []position        // each new highest index, with the term of the leader that committed it
	commitByTerm map[uint64]uint64 // the highest commit index that a member has known in each term
	sightings    map[position]sighting
	requests     map[uint64]*request
	olderReads   map[string]bool // by context: whether an older program has asked for that read index
}

// counts shows what the runs exercised.
type counts struct {
	steps, elections, crashes, snapshots, repairs int
	replies, reads, retries, repeats              int
	changes, strictChanges, denials               int
	events, notifications, resumptions, compacted int
	renewals, expiries, backups                   int
	followerCommits, earlyIndexes                 int // before the leader's commit
	deposedRenewals                               int // acknowledged, although sent after the next election
	repliesAhead, crashesAhead                    int // of a member that has applied entries before its own sync
}

// run injects faults, heals them and waits for progress. It returns the first violation.
func (s *simulation) run() (err error) {
	defer s.finish(&err)
	s.draw()
	s.drawReaders()
	if s.distant {
		s.moveApart()
	}
	for _, m := range s.members {
		m.start()
	}
	mix := drawDisruptions(s.rng)
	s.persistBatch = pick(s.rng, 0, 0, 0, 2)
	s.repeat(pick(s.rng, election, 2*election, 4*election), func(p *process) {
		d := pick(s.rng, mix...)
		s.trace(p.name, d.name)
		d.inject(p)
	})
	s.repeat(pick(s.rng, 2*heartbeat, election, 3*election), (*process).serveClient)
	s.runFor(s.healAt)
	s.heal()
	s.awaitReaders()
	return nil
}

// finish stops the members and sets err to the first violation. Defer it directly: it turns a panic into one.
func (s *simulation) finish(err *error) {
	if v := recover(); v != nil {
		s.fail("panic: %v\n%s", v, debug.Stack())
	}
	for _, m := range s.members {
		m.stop()
	}
	*err = s.err
}

// addFounders grows the initial cluster to at least size members.
func (s *simulation) addFounders(size int) {
	for len(s.founders) < size {
		m := s.addMachine()
		m.founder, s.founders = true, append(s.founders, m.id)
	}
	slices.Sort(s.founders)
}

func (s *simulation) draw() {
	rng, c := s.rng, &s.base
	s.hazards = drawHazards(rng)
	s.healAt = pick(rng, 8*election, 12*election, 24*election)
	s.latency = pick(rng, heartbeat/100, heartbeat/10, heartbeat/3)
	for task := range shipped.TaskWatch { // drawReaders has the others
		s.taskDelay[task] = pick(rng, heartbeat/100, heartbeat/10, heartbeat/2)
	}
	s.taskDelay[shipped.TaskReplicate] /= 4
	s.taskDelay[shipped.TaskPropose] /= 8
	s.taskDelay[shipped.TaskForward] /= 8
	c.StrictReconfig = s.chance(0.5)
	s.origins = pick(rng, []origin{strictSluice}, []origin{olderRelease}, []origin{strictSluice, looseSluice, olderRelease})
	s.drawPrograms()
	s.batchInterval = pick(rng, heartbeat, election, 5*election)
	s.valueBytesMax = pick(rng, 8, 200, 1200)

	c.Heartbeat, c.Election, c.PreVote = heartbeat, election, s.chance(0.7)
	c.Version, c.LearnersMax, c.WarningDuration = members.Version{Major: 3, Minor: 7}, 1000, time.Hour
	c.MappingBytes, c.TrailBytes, c.SnapshotsMax = 64<<20, 1, 1
	c.SnapshotCount, c.CatchUpEntries = pick[uint64](rng, 4, 15, 1000), pick[uint64](rng, 1, 5, 1000, 5000)
	c.WALsMax, c.GuardVolumes = pick[uint](rng, 1, 3), s.chance(0.5) // with 5,000, both extend the log that is kept
	c.SegmentBytes, c.LogBytes = pick[int64](rng, 2<<10, 16<<10), pick[int64](rng, 512, 0)
	c.BatchLimit, c.BufferBytes = pick(rng, 2, 0, 0), pick[int64](rng, 1<<10, 0, 0)
	c.Mailboxes = shipped.Mailboxes{
		Propose: 1 << 16, System: 1 << 16, Replicate: 1 << 16, Persist: pick(rng, 1, 2, 64), Apply: pick(rng, 1, 8),
	}

	s.links = map[[2]string]*link{}
	s.resetChecks()
	for range pick(rng, 2, 2, 3, 3, 3, 4, membersMax) {
		m := s.addMachine()
		m.founder, s.founders = true, append(s.founders, m.id)
	}
	slices.Sort(s.founders)
}

func (s *simulation) resetChecks() {
	s.leaders, s.sightings, s.requests = map[uint64]*process{}, map[position]sighting{}, map[uint64]*request{}
	s.commitByTerm, s.olderReads = map[uint64]uint64{}, map[string]bool{}
	s.history = history{{revision: 1, membership: &membership{}}}
}

// peerURLs only identify a member; nothing connects to them.
func peerURLs(name string) []string { return []string{"http://127.0.0.1:" + name[1:]} }

func (s *simulation) addMachine() *member {
	m := &member{sim: s, name: fmt.Sprint("m", len(s.members)+1)}
	m.id = members.MemberID(peerURLs(m.name), "")
	m.disk = &disk{logDir: filepath.Join(s.dir, m.name, "member", "wal"), log: fault.New()}
	s.members = append(s.members, m)
	return m
}

func (s *simulation) member(id uint64) *member {
	return s.members[slices.IndexFunc(s.members, func(m *member) bool { return m.id == id })]
}

func (s *simulation) running() (list []*process) {
	for _, m := range s.members {
		if m.proc != nil {
			list = append(list, m.proc)
		}
	}
	return list
}

// config returns the configuration that an operator would start p with.
func (s *simulation) config(p *process) shipped.Config {
	ids := s.founders
	if !p.founder {
		ids = s.history.membership().all()
	}
	peers := directory{cluster: members.ClusterID(s.founders)}
	var initial []string
	for _, id := range ids {
		name := s.member(id).name
		initial = append(initial, name+"="+peerURLs(name)[0])
		peers.members = append(peers.members, ask.Member{ID: id, PeerURLs: peerURLs(name)})
	}
	c := s.base
	c.Name, c.DataDir, c.Disk, c.AdvertisePeerURLs = p.name, filepath.Join(s.dir, p.name), p.disk, peerURLs(p.name)
	c.InitialCluster, c.NewCluster, c.Neighbours = strings.Join(initial, ","), p.founder, peers
	c.AutoRepair, c.RepairTransport = true, repairTransport{p}
	c.UnsyncedBytes = p.unsyncedMax
	c.Network = func(ports shipped.NetworkConfig) (shipped.Network, error) {
		p.ports = ports
		return transport{p}, nil
	}
	return c
}

// repeat calls act at random intervals until the healing, on a random process with a bias towards leaders.
func (s *simulation) repeat(intervalMax time.Duration, act func(*process)) {
	s.after(s.upTo(intervalMax), func() {
		if s.now >= s.healAt {
			return
		}
		candidates := s.running()
		for _, p := range candidates {
			if p.stepped.Raft().Standing().Leading {
				candidates = append(candidates, p)
			}
		}
		if len(candidates) > 0 {
			act(pick(s.rng, candidates...))
		}
		s.repeat(intervalMax, act)
	})
}

// heal ends all faults and requires that every member then completes a write and a read. Removed members stay off.
func (s *simulation) heal() {
	s.trace("--", "healed")
	s.hazards = hazards{}
	for _, m := range s.members {
		m.disk.fuse = 0
	}
	writes, reads := map[*process][]*request{}, map[*process][]*request{}
	served := func(list []*request) bool {
		return slices.ContainsFunc(list, func(r *request) bool { return r.acknowledged })
	}
	for s.err == nil {
		var waiting []string
		ids := s.history.membership().all()
		if len(ids) == 0 {
			ids = s.founders
		}
		for _, id := range ids {
			m := s.member(id)
			m.start()
			if p := m.proc; p != nil && (!served(writes[p]) || !served(reads[p])) {
				waiting = append(waiting, m.name)
				writes[p], reads[p] = append(writes[p], p.write(1)), append(reads[p], p.read())
			}
		}
		if len(waiting) == 0 {
			return
		}
		if s.now > s.healAt+recoveryMax {
			s.fail("no progress on %v after healing", waiting)
		}
		s.runFor(election)
	}
}
