package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/runtime/workers/system"
)

// The referee checks that a healthy quorum serves. It knows which members have a fault, and a probe tells it when each
// member has last taken a put and answered a linearizable get.
const (
	// outageMax is how long a healthy member of a healthy quorum may serve nothing: six election timeouts.
	outageMax = 6 * time.Second
	// handoverMax is added while the leader is slow or partly connected.
	handoverMax = 15 * time.Second
	choiceLasts = 30 * time.Second // after move-leader

	probeInterval, probeTimeout = 250 * time.Millisecond, time.Second
	surveyInterval              = 500 * time.Millisecond
)

// standing is what the referee knows about a node.
type standing struct {
	troubles   int       // the faults that it has now
	slowed     int       // those of them under which it may go on leading badly
	exemptions int       // the links to troubled members that it lacks: it counts for a quorum, but need not serve
	troubledAt time.Time // when the last fault ended
	recovering bool      // it has not served since

	id       uint64
	voter    bool
	full     bool           // its file is near the quota
	counters map[string]int // of its current process, at the last scrape

	owedSince time.Time // when it last served, or was last excused
	lastError error     // of its probe
}

// health is what the referee knows about the cluster.
type health struct {
	leader       *node
	term         uint64
	chosen       *node // the last target of move-leader
	chosenAt     time.Time
	voters       int
	slowLeaderAt time.Time
	fullVolumes  int
	volumeAlarm  bool      // NOSPACE is raised for full volumes, and not for the quota
	volumeFullAt time.Time // when a volume was last full, or the end of the faults that have followed without a break
	crampedAt    time.Time // when a quorum last lacked room under the quota
	clearAt      time.Time // when NOSPACE was last seen not to be raised
	alarmSince   time.Time // when NOSPACE was first seen; zero while it is not raised

	disturbances int // faults that could delay any call, also on etcd
	disturbedAt  time.Time
	unwellAt     time.Time // when a member last had any fault, or was recovering from one
}

func (h *health) alarm() bool { return !h.alarmSince.IsZero() }

// during calls change with 1 now, and with -1 when end is called.
func (s *sim) during(change func(by int)) (end func()) {
	s.locked(func() { change(1) })
	return func() { s.locked(func() { change(-1) }) }
}

// trouble tells the referee that a node has a fault.
func (s *sim) trouble(n *node) (end func()) {
	return s.during(func(by int) { n.troubles, n.recovering, n.troubledAt = n.troubles+by, true, time.Now() })
}

// slow is trouble for a fault that does not by itself cause an election.
func (s *sim) slow(n *node) (end func()) {
	return join(s.trouble(n), s.disturb(), s.during(func(by int) { n.slowed += by }))
}

func (s *sim) exempt(n *node) (end func()) { return s.during(func(by int) { n.exemptions += by }) }

func (s *sim) disturb() (end func()) {
	return s.during(func(by int) { s.health.disturbances, s.health.disturbedAt = s.health.disturbances+by, time.Now() })
}

func (s *sim) disturbedSince(t time.Time) bool {
	return s.health.disturbances > 0 || s.health.disturbedAt.After(t)
}

func (n *node) healthy() bool { return n.troubles == 0 && !n.recovering && !n.full }

func (s *sim) startReferee(ctx context.Context, running *sync.WaitGroup) {
	running.Go(func() { s.forEachNode(ctx, s.probe) })
	running.Go(func() { s.forEachNode(ctx, s.survey) })
	running.Go(func() { s.forEachNode(ctx, s.scrapeRegularly) })
	running.Go(func() {
		for sleep(ctx, probeInterval) {
			s.locked(s.judgeService)
			s.locked(s.judgeAlarm)
		}
	})
}

// forEachNode runs f for every present and future node, until that node is retired or ctx ends.
func (s *sim) forEachNode(ctx context.Context, f func(context.Context, *node)) {
	var running sync.WaitGroup
	defer running.Wait()
	cancels := map[*node]context.CancelFunc{}
	for ok := true; ok; ok = sleep(ctx, surveyInterval) {
		nodes := s.all()
		for _, n := range nodes {
			if cancels[n] == nil {
				ctx, cancel := context.WithCancel(ctx)
				cancels[n] = cancel
				running.Go(func() { f(ctx, n) })
			}
		}
		for n, cancel := range cancels {
			if !slices.Contains(nodes, n) {
				cancel()
			}
		}
	}
}

func (s *sim) probe(ctx context.Context, n *node) {
	c, key := s.office.to(n), observedPrefix+"probe/"+n.Name
	for sleep(ctx, probeInterval) {
		began, process := time.Now(), s.servingProcess(n)
		err := within(ctx, probeTimeout+10*s.commit, func(ctx context.Context) error {
			_, err := c.put(ctx, key, "")
			if err == nil {
				_, err = pb.NewKVClient(c).Range(ctx, &pb.RangeRequest{Key: []byte(key)})
			}
			return err
		})
		s.noteProbe(n, process, err)
		s.locked(func() {
			n.lastError = err
			if err == nil {
				n.owedSince, n.recovering = time.Now(), n.recovering && !began.After(n.troubledAt)
			}
		})
	}
}

// survey follows a node's status, and the membership while it leads.
func (s *sim) survey(ctx context.Context, n *node) {
	c := s.office.to(n)
	for sleep(ctx, surveyInterval) {
		_ = within(ctx, probeTimeout, func(ctx context.Context) error { // the last survey stands
			status, err := pb.NewMaintenanceClient(c).Status(ctx, &pb.StatusRequest{})
			if err != nil {
				return err
			}
			quota := s.bulk.quotaBytes
			s.locked(func() { n.full = quota > 0 && status.DbSize+s.bulk.requestBytes() >= quota*4/5 })
			if status.Leader != status.Header.MemberId {
				return nil
			}
			s.locked(func() { s.noteLeader(n, status.RaftTerm) })
			list, err := pb.NewClusterClient(c).MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
			if err == nil {
				s.locked(func() { s.noteCluster(status, list.Members) })
			}
			return err
		})
	}
}

func (s *sim) noteLeader(n *node, term uint64) {
	if h := &s.health; term > h.term {
		s.note("%s leads in term %d", n, term)
		h.leader, h.term = n, term
	}
}

// noteCluster takes the status and the membership from a leader that a quorum has confirmed.
func (s *sim) noteCluster(status *pb.StatusResponse, members []*pb.Member) {
	h := &s.health
	alarms := strings.Join(status.Errors, "")
	alarm := strings.Contains(alarms, "NOSPACE")
	h.volumeAlarm = strings.Contains(alarms, fmt.Sprintf("memberID:%d ", system.VolumeAlarmID))
	if alarm != h.alarm() {
		h.alarmSince = time.Time{}
		if alarm {
			h.alarmSince = time.Now()
		}
		s.note("NOSPACE is raised: %t; the leader's file has %d KiB", alarm, status.DbSize>>10)
	}
	if !alarm {
		h.clearAt = time.Now()
	}
	h.voters = countVoters(members)
	for _, n := range s.nodes {
		m := entryOf(members, n)
		n.id, n.voter = m.GetID(), m != nil && !m.IsLearner
	}
}

// judgeService fails the run if a member owes its clients a response for too long.
func (s *sim) judgeService() {
	h, now, healthy, voters := &s.health, time.Now(), 0, s.health.voters
	for _, n := range s.nodes {
		switch {
		case n.voter && n.healthy() && !n.leaving:
			healthy++
		case n.voter || n.troubles > 0 || n.leaving:
			h.unwellAt = now
		}
		if !n.voter && n.troubles > 0 && n.role != "replica" { // it may have been promoted since the last survey
			voters++
		}
	}
	slow := h.leader != nil && (h.leader.slowed > 0 || h.leader.exemptions > 0)
	if slow {
		h.slowLeaderAt = now
	}
	// As the manual says, a leader that was just chosen may stay, and so may one after another handover.
	chosen := h.leader == h.chosen && now.Sub(h.chosenAt) < choiceLasts+attemptTimeout
	stays := slow && (chosen || s.counted(countHandovers)+s.counted(countLinkHandovers) > 0)
	for _, n := range s.nodes {
		if healthy <= voters/2 || stays || h.alarm() || !n.voter || !n.healthy() || n.exemptions > 0 || n.leaving {
			n.owedSince = now
		}
		limit := outageMax
		if h.slowLeaderAt.After(n.owedSince) {
			limit += handoverMax
		}
		if now.Sub(n.owedSince) > limit {
			s.fail(quorumServes, "%d of %d voters are healthy, but %s has served nothing since %s: %v",
				healthy, h.voters, n, s.at(n.owedSince), n.lastError)
		}
	}
}

// judgeAlarm fails the run if NOSPACE stops all writes without a cause: for the quota, although the data fits on most
// voters, or for full volumes, although none is full. Faults can delay the proposal of an alarm that was due.
func (s *sim) judgeAlarm() {
	h, now, roomy := &s.health, time.Now(), 0
	for _, n := range s.nodes {
		if n.voter && !n.full && n.process != nil {
			roomy++
		}
	}
	if roomy <= h.voters/2 {
		h.crampedAt = now
	}
	if h.fullVolumes > 0 || h.volumeFullAt.After(now.Add(-outageMax/2)) && s.disturbedSince(now.Add(-outageMax/2)) {
		h.volumeFullAt = now
	}
	causeAt := h.crampedAt
	if h.volumeAlarm {
		causeAt = h.volumeFullAt
	}
	// The surveys of the other members can come after the leader's.
	if h.alarm() && h.clearAt.Sub(causeAt) > outageMax/2 && now.Sub(h.alarmSince) > 2*surveyInterval {
		s.fail(quorumServes, "NOSPACE stops all writes, although %d of %d voters have room", roomy, h.voters)
	}
}
