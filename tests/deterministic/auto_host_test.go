package deterministic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	shipped "sluice/runtime/member"
	"sluice/runtime/start/join"
	"sluice/runtime/workers/leadership"
	"sluice/runtime/workers/repair"
	"sluice/stages/apply/members"
	"sluice/stages/persist/wal/fault"
	"sluice/stages/replicate/peer"
)

// host is a machine with a fixed name and address. Its disk, member ID and cluster can change.
type host struct {
	world    *autoSimulation
	name     string
	flags    flags // of its next start
	offUntil time.Duration

	volume    *volume
	unmounted []*volume // with data
	volumes   int       // ever made

	daemon     *daemon // of the last start; nil before the first
	coroutines []*coroutine
}

// flags are the initial settings. The list has the hosts from index first up to, but not including, last.
type flags struct {
	first, last int
	token       string
}

// volume is a data directory, and the member that last ran on it. That has the ID 0 until a boot completes.
type volume struct {
	*member
	dir      string
	rejected bool // its member has stopped as removed

	appliesAs  uint64 // the ID from its unused ticket
	logUnknown bool   // a boot has crashed, and may have discarded the member's empty log
}

func (v *volume) hasData() bool { return v.durable.commit > 0 }

// daemon is one start of a host. Unlike its process, it also exists while the member looks for its place.
type daemon struct {
	transport
	world    *autoSimulation
	flags    flags
	bootDisk *disk // dies with the daemon

	rounds   int
	handle   func([]byte) ([]byte, error)
	dialed   func([]string)
	obstacle string // to a founding, when its last round began

	known   peer.Membership
	remotes []uint64 // unknown senders, to which it may respond
	leaving bool
}

func (d *daemon) up() bool { return d != nil && !d.bootDisk.dead }

func (h *host) newVolume() *volume {
	h.volumes++
	dir := filepath.Join(h.world.dir, fmt.Sprint(h.name, "-", h.volumes))
	empty := &disk{logDir: filepath.Join(dir, "member", "wal"), log: fault.New()}
	return &volume{member: &member{sim: h.world.simulation, name: h.name, host: h, disk: empty}, dir: dir}
}

func (h *host) start() {
	s, v := h.world, h.volume
	if h.daemon.up() || s.now < h.offUntil {
		return
	}
	h.endCoroutines()
	if s.chance(s.hazards.crashInBoot) {
		v.disk.fuse = 1 + s.rng.IntN(30)
	}
	d := &daemon{transport: transport{newProcess(v.member)}, world: s, flags: h.flags, bootDisk: v.disk}
	h.daemon = d
	s.trace(h.name, "starts on "+filepath.Base(v.dir)+" with hosts", uint64(d.flags.first+1), uint64(d.flags.last))
	d.spawn(func(ctx context.Context) (err error) {
		d.stepped, err = shipped.NewStepped(ctx, d.config(), d.process)
		return err
	}, func(err error) {
		if err == nil {
			s.identify(d.process, v)
			d.proc = d.process
		}
		switch {
		case !d.up():
			s.count(h.name, "crashes in its boot")
			v.logUnknown = !v.hasData()
			v.crash()
		case errors.Is(err, leadership.ErrRemoved):
			v.rejected = true
			v.crash()
		case err != nil:
			s.fail("%s does not start: %v", h.name, err)
		default:
			d.begin()
			d.dial()
			s.after(s.upTo(election), d.review)
			s.after(2*election, d.checkCatchUp)
		}
	})
}

func (d *daemon) listed() []*host { return d.world.hosts[d.flags.first:d.flags.last] }

func (d *daemon) config() shipped.Config {
	var list []string
	for _, h := range d.listed() {
		list = append(list, h.name+"="+peerURLs(h.name)[0])
	}
	c := d.world.base
	c.Name, c.DataDir, c.Disk, c.AdvertisePeerURLs = d.name, d.host.volume.dir, d.disk, peerURLs(d.name)
	c.InitialCluster, c.InitialClusterToken = strings.Join(list, ","), d.flags.token
	c.Auto, c.Neighbours = &join.Options{Transport: d}, directory{}
	c.Audit = func(action string, _ uint64) {
		if action == "found_cluster" {
			d.checkFounding()
		}
	}
	c.Network = func(ports shipped.NetworkConfig) (shipped.Network, error) {
		d.ports = ports
		return d, nil
	}
	return c
}

func (h *host) crash() {
	if h.daemon.up() {
		h.volume.crash()
		h.endCoroutines()
	}
}

func (h *host) switchOff(until time.Duration) {
	h.offUntil = until
	h.crash()
	h.world.after(until-h.world.now, h.start)
}

// mount restarts the host on v.
func (h *host) mount(v *volume) {
	h.crash()
	if h.volume.hasData() {
		h.unmounted = append(h.unmounted, h.volume)
	}
	h.volume = v
}

func (h *host) loseDisk() {
	if !h.world.sparesMajority || !h.isNeeded() {
		h.empty()
	}
}

func (h *host) empty() {
	s := h.world
	if p := h.volume.proc; p != nil && !p.published() {
		s.count(h.name, "is emptied unpublished")
	} else {
		s.count(h.name, "is emptied")
	}
	h.mount(h.newVolume())
	h.misconfigure(0.05)
	if s.chance(0.3) {
		s.beforeHealing(16*election, h.remount)
	}
}

func (p *process) published() bool {
	view := p.stepped.View()
	defer view.Release()
	self, _ := view.Members.Get(p.id)
	return len(self.ClientURLs) > 0
}

func (h *host) emptySoon(probability float64) {
	if s := h.world; s.chance(probability) {
		s.beforeHealing(pick(s.rng, 0, heartbeat, 2*election), h.loseDisk)
	}
}

// remount brings back one of the host's earlier disks, as it was when it left.
func (h *host) remount() {
	if len(h.unmounted) > 0 {
		v := pick(h.world.rng, h.unmounted...)
		h.unmounted = slices.DeleteFunc(h.unmounted, func(other *volume) bool { return other == v })
		h.world.count(h.name, "gets an old disk")
		h.mount(v)
	}
}

// misconfigure gives the host another token or another list for a while, with the given probability.
func (h *host) misconfigure(probability float64) {
	s := h.world
	if s.now >= s.healAt || !s.chance(probability) {
		return
	}
	s.count(h.name, "has wrong flags")
	if i := slices.Index(s.hosts, h); s.chance(0.5) {
		h.flags.first, h.flags.last = s.rng.IntN(i+1), i+1+s.rng.IntN(membersMax-i)
	} else {
		h.flags.token = "other"
	}
	s.after(s.outageEnd()-s.now, h.correctFlags)
}

func (h *host) correctFlags() {
	h.flags = (flags{last: h.world.size})
	if h.daemon.up() && h.daemon.flags != h.flags {
		h.crash()
	}
}

// checkCatchUp does what the catch-up worker does.
func (d *daemon) checkCatchUp() {
	if !d.up() || d.applied > 0 {
		return
	}
	d.spawn(d.stepped.CheckCatchUp, func(err error) {
		if errors.Is(err, repair.ErrRestart) {
			d.world.count(d.name, "restarts for lack of data")
			d.crash()
		}
		d.sim.after(2*election, d.checkCatchUp)
	})
}

// leave stops a removed member after its grace period. Its supervisor starts it again.
func (d *daemon) leave() {
	if d.leaving {
		return
	}
	d.leaving = true
	d.sim.after(2*election, func() {
		if d.up() {
			d.world.count(d.name, "stops as removed")
			d.host.volume.rejected = true
			d.crash()
		}
	})
}

// review runs the reviews of the membership. Some come early, as they do after an application.
func (d *daemon) review() {
	if !d.up() {
		return
	}
	s, review := d.world, d.stepped.BeginReview()
	if review == nil || d.paused() {
		s.after(election, d.review)
		return
	}
	d.spawn(func(ctx context.Context) error {
		polled := d.requestStatus()
		review.PollApplicants(ctx)
		if d.up() && s.chance(0.5) { // the two polls are concurrent
			polled = d.requestStatus()
		}
		if err := d.Pause(ctx, s.upTo(2*s.latency)+s.holdUp()); err != nil {
			return err
		}
		change, guard := review.Decide(s.now, polled)
		if change == nil {
			return nil
		}
		if s.chance(0.1) {
			s.beforeHealing(s.latency, func() { ifRunning(s.requestChange)(pick(s.rng, s.used()...)) })
		}
		if err := d.Pause(ctx, s.upTo(s.latency)+s.holdUp()); err != nil {
			return err
		}
		d.register(change)
		_, err := d.stepped.Raft().ProposeGuarded(ctx, change, guard)
		return err
	}, func(err error) {
		d.do(func() error { return err })
		s.after(pick(s.rng, heartbeat, election, election), d.review)
	})
}

func (d *daemon) requestStatus() map[uint64]shipped.SteppedStatus {
	polled := map[uint64]shipped.SteppedStatus{}
	for _, m := range d.known.Members {
		switch other := d.reach(m.URLs[0]); {
		case other == nil || !other.is(d.ports.ClusterID, m.ID):
		case other != d && d.sim.chance(d.sim.hazards.loss):
			polled[m.ID] = shipped.SteppedStatus{Connected: true}
		default:
			polled[m.ID] = shipped.SteppedStatus{Connected: true, Role: "voter", Applied: other.applied, Auto: true}
		}
	}
	return polled
}

// register tells the checks about an automatic change. Its request ID is lower than any client's.
func (d *daemon) register(change *raftpb.ConfChange) {
	c := d.world.clusterOf(d.member)
	if change.GetType() == raftpb.ConfChangeAddLearnerNode {
		var added members.Member
		if err := json.Unmarshal(change.GetContext(), &added); err != nil {
			panic(err)
		}
		c.expect(added.ID, d.world.hostAt(added.PeerURLs[0]))
	}
	c.decisions++
	change.Id = new(c.decisions)
	c.requests[c.decisions] = &request{began: c.now, committed: c.history.last(), membership: true, strict: true}
	c.trace(d.name, fmt.Sprint("decided ", change.GetType(), " of ", c.member(change.GetNodeId()).name))
}

// followChange counts a committed change of m, a member at this host.
func (h *host) followChange(m *member, change *raftpb.ConfChange) {
	s, c := h.world, h.world.clusterOf(m)
	switch kind, current := change.GetType(), c.history.membership(); {
	case change.GetId() > c.decisions:
		s.count(h.name, "is changed by request", m.id)
	case kind == raftpb.ConfChangeRemoveNode && c.requested[m.id].IsLearner:
		s.count(h.name, "has an operator's learner replaced", m.id)
	case kind == raftpb.ConfChangeRemoveNode:
		s.count(h.name, "is removed as emptied", m.id)
	case kind == raftpb.ConfChangeAddNode && len(current.voters) == membersMax:
		s.count(h.name, "is the fifth voter", m.id)
	case kind == raftpb.ConfChangeAddNode:
		s.count(h.name, "is promoted", m.id)
	case c.lists(current.removed, h):
		s.count(h.name, "is added again", m.id)
	default:
		s.count(h.name, "is added as new", m.id)
	}
	pick(s.rng, h, pick(s.rng, s.used()...)).emptySoon(s.emptyAfterChange)
}
