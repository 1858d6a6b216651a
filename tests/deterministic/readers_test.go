package deterministic

import (
	"slices"
	"time"

	shipped "sluice/runtime/member"
	"sluice/stages/watch"
	"sluice/stages/wire"
)

// readers is the watch and lease clients of a run, and their model.
type readers struct {
	*simulation
	limits  func(*watch.Config)
	events  []change // all committed ones, in order
	streams []*watchClient
	leases  []*leaseClient // by ID, from 1
}

// change is an event of the model. A nil value stands for a missing key.
type change struct {
	revision    int64
	key         byte
	value, prev []byte
}

// drawReaders adds the watch and expire stages to the run, with limits that a few events exceed.
func (s *simulation) drawReaders() {
	rng := s.rng
	for task := shipped.TaskWatch; task < tasks; task++ {
		s.taskDelay[task] = pick(rng, heartbeat/100, heartbeat/10, heartbeat/2)
	}
	s.base.Mailboxes.Watch, s.base.Mailboxes.Expire = 1<<16, 1<<16
	s.base.CompactionRecordsMax = pick(rng, 2, 1000)
	chunk, window, outbox := pick[int64](rng, 1, 100, 4000), pick(rng, 1, 4, 1000), pick(rng, 1, 3, 256)
	response, interval := pick[int64](rng, 0, 0, 16, 2000), pick(rng, heartbeat, time.Hour)
	r := &readers{simulation: s, limits: func(c *watch.Config) {
		c.ChunkBytes, c.WindowRevisions, c.StreamMessagesMax = chunk, window, outbox
		c.ResponseBytesMax, c.ProgressInterval = response, interval
	}}
	s.readers = r
	for range 2 {
		r.startWatchClient()
	}
	s.repeat(pick(rng, election/2, election), r.grant)
	s.repeat(pick(rng, 2*election, 8*election), func(p *process) {
		switch s.rng.IntN(4) {
		case 0:
			p.stall(pick(rng, shipped.TaskWatch, shipped.TaskScan, shipped.TaskExpire, shipped.TaskRevoke, shipped.TaskCompact))
		case 1:
			p.submit(&wire.Request{DeleteRange: &wire.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{keys}}})
		default:
			revision := max(r.latest().revision-pick[int64](rng, 0, 1, 5), 1)
			p.submit(&wire.Request{Compaction: &wire.CompactionRequest{Revision: revision}})
		}
	})
}

func (p *process) addReaders() {
	p.watch, p.expire = p.stepped.AddReaders(p.sim.readers.limits)
	p.every(heartbeat, func() error {
		p.watch.Tick()
		p.expire.Tick()
		return nil
	})
}

func (r *readers) latest() *state { return &r.history[r.history.last()] }

// follow records the effect of a committed entry.
func (r *readers) follow(before, after state, op operation) {
	for key := range byte(keys) {
		put := op.request.Put != nil && op.request.Put.Key[0] == key
		if after.revision > before.revision && (put || before.values[key] != nil && after.values[key] == nil) {
			r.events = append(r.events, change{after.revision, key, after.values[key], before.values[key]})
		}
	}
	if len(after.leases) < len(before.leases) {
		r.leases[op.request.Other.LeaseRevoke.ID-1].end()
	}
}

// awaitReaders requires that in a healed cluster, all dropped leases end and all watchers get every event.
func (s *simulation) awaitReaders() {
	// A slow watch stage is a fault too. With scans of one event, a long history would outlast any deadline.
	s.taskDelay[shipped.TaskWatch], s.taskDelay[shipped.TaskScan] = heartbeat/100, heartbeat/100
	for r := s.readers; s.err == nil; s.runFor(heartbeat) {
		leases, behind := r.latest().leases, slices.ContainsFunc(r.streams, (*watchClient).behind)
		if len(leases) == 0 && !behind {
			return
		}
		if s.now > s.healAt+recoveryMax {
			s.fail("after healing, the dropped leases %v remain, or a watcher lacks events (%t)", leases, behind)
		}
	}
}
