package deterministic

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	shipped "sluice/runtime/member"
	"sluice/runtime/start/join"
	"sluice/stages/replicate/peer"
)

const (
	exchangeTimeout = 3 * election
	fastRounds      = 14 // after these, an empty member pauses for longer, which makes a run cheaper
)

var errNoResponse = errors.New("no response")

// coroutine runs shipped code that blocks in Exchange or Pause. It runs only while the scheduler waits for it.
type coroutine struct {
	yield        func(struct{}) bool
	resume, stop func()
}

// spawn runs work as a coroutine, and then done, unless the daemon dies while work is blocked.
func (d *daemon) spawn(work func(context.Context) error, done func(error)) {
	h, c := d.host, &coroutine{}
	ctx, cancel := context.WithCancel(d.world.ctx)
	var err error
	next, stop := iter.Pull(func(yield func(struct{}) bool) {
		c.yield = yield
		err = work(ctx)
	})
	c.stop = func() { cancel(); stop() }
	c.resume = func() {
		if !d.up() {
			return
		}
		d.world.current = c
		if _, blocked := next(); !blocked {
			done(err)
		}
	}
	h.coroutines = append(h.coroutines, c)
	c.resume()
}

// endCoroutines unwinds the coroutines of a dead daemon, which releases the files of an unfinished boot.
func (h *host) endCoroutines() {
	for _, c := range h.coroutines {
		c.stop()
	}
	h.coroutines = nil
}

func (d *daemon) Serve(handle func([]byte) ([]byte, error)) { d.handle = handle }

func (d *daemon) Waiting(_ context.Context, dialed func([]string)) error {
	d.dialed = dialed
	return nil
}

func (d *daemon) Pause(ctx context.Context, period time.Duration) error {
	d.rounds++
	if d.stepped == nil && d.rounds > fastRounds {
		period += d.world.upTo(2 * election)
	}
	if c := d.world.current; ctx.Err() == nil {
		d.world.after(period, c.resume)
		c.yield(struct{}{})
	}
	return ctx.Err()
}

// Exchange gives each request and each reply its own delay. A request can arrive after its timeout.
func (d *daemon) Exchange(_ context.Context, urls []string, request []byte) []join.Reply {
	s, c := d.world, d.world.current
	var applicant struct{ ID uint64 }
	if json.Unmarshal(request, &applicant) == nil {
		d.host.volume.appliesAs, d.obstacle = applicant.ID, d.findObstacle()
	}
	replies, pending := slices.Repeat([]join.Reply{{Err: errNoResponse}}, len(urls)), len(urls)
	for i, url := range urls {
		to := s.hostAt(url)
		s.carry(d.host, to, func() {
			reply := join.Reply{Err: errNoResponse}
			if to.daemon.up() && !to.daemon.paused() {
				reply.Body, reply.Err = to.daemon.handle(request)
			}
			if s.out != nil {
				s.trace(to.name, "responds to "+d.name+": "+string(reply.Body))
			}
			s.carry(to, d.host, func() {
				pending--
				if pending >= 0 {
					replies[i] = reply
				}
				if pending == 0 {
					c.resume()
				}
			})
		})
	}
	if pending > 0 {
		s.after(exchangeTimeout, func() {
			if pending > 0 {
				pending = 0
				c.resume()
			}
		})
		c.yield(struct{}{})
	}
	return replies
}

// carry calls arrive after a delay, unless the packet is lost.
func (s *autoSimulation) carry(from, to *host, arrive func()) {
	s.after(s.upTo(s.latency)+s.holdUp(), func() {
		if s.linked(from, to) && !s.chance(s.hazards.loss) {
			arrive()
		}
	})
}

// holdUp returns an occasional long delay.
func (s *autoSimulation) holdUp() time.Duration {
	if s.chance(2 * s.hazards.delay) {
		return s.upTo(exchangeTimeout + election)
	}
	return 0
}

func (s *autoSimulation) linked(from, to *host) bool {
	return from == to || s.link(from.volume.member, to.volume.member).cutUntil <= s.now
}

func (d *daemon) paused() bool { return d.stalled[shipped.TaskReplicate] > d.world.now }

// reach returns the daemon that would accept a connection to url now, or nil.
func (d *daemon) reach(url string) *daemon {
	s := d.world
	if h := s.hostAt(url); h.daemon.up() && !h.daemon.paused() && s.linked(d.host, h) && s.linked(h, d.host) {
		return h.daemon
	}
	return nil
}

func (d *daemon) is(cluster, id uint64) bool {
	return d.up() && d.ports.ClusterID == cluster && d.ports.MemberID == id
}

func (d *daemon) SetMembership(known peer.Membership) { d.known = known }

// Send refuses messages to a member whose address the real transport would not have.
func (d *daemon) Send(id uint64, msgs []*raftpb.Message) (refused []*raftpb.Message) {
	if !slices.Contains(d.remotes, id) &&
		!slices.ContainsFunc(d.known.Members, func(m peer.Member) bool { return m.ID == id }) {
		return msgs
	}
	for _, m := range msgs {
		if m.GetType() == raftpb.MsgVote {
			d.checkVote(m.GetTerm(), d.id)
		} else if m.GetType() == raftpb.MsgVoteResp && !m.GetReject() {
			d.checkVote(m.GetTerm(), id)
			d.host.emptySoon(d.world.emptyAfterVote)
		}
	}
	return d.transport.Send(id, msgs)
}

// accept returns the process that takes a message for the member id of the sender's cluster, or nil.
func (h *host) accept(sender *process, id uint64) *process {
	d := h.daemon
	if !d.is(sender.ports.ClusterID, id) || slices.Contains(d.known.Removed, sender.id) {
		return nil
	}
	if d.sim != sender.sim && d.applied > 0 && sender.applied > 0 {
		d.sim.fail("two clusters mix: %s accepted a message from %s", d.name, sender.name)
	}
	if !slices.Contains(d.remotes, sender.id) {
		d.remotes = append(d.remotes, sender.id)
	}
	return d.process
}

// dial models the requests for streams. They show an empty member its cluster, and a removed member its removal.
func (d *daemon) dial() {
	if !d.up() {
		return
	}
	for _, m := range d.known.Members {
		switch other := d.reach(m.URLs[0]); {
		case other == nil || other == d || d.paused():
		case other.stepped == nil:
			other.dialed(peerURLs(d.name))
		case other.ports.ClusterID != d.ports.ClusterID:
			d.world.tally["dials another cluster"]++
		case slices.Contains(other.known.Removed, d.id):
			d.leave()
		}
	}
	if leader := d.stepped.Raft().Standing().Leader; slices.Contains(d.known.Removed, d.id) && leader != 0 {
		if leader == d.id {
			d.transfer()
		} else {
			d.leave()
		}
	}
	d.sim.after(2*heartbeat, d.dial)
}
