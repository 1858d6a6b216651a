package deterministic

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// outvote restarts the process for a repair, with no regard for the cluster's health or for other repairs.
func (p *process) outvote() {
	s := p.sim
	err := os.Remove(filepath.Join(s.dir, p.name, "member", "snap", "db.before-repair")) // as the operator would
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.fail("%v", err)
	}
	p.do(p.stepped.RequestRepair)
	p.outvoted = true
	if p.alive() {
		p.crash()
	}
}

// awaitsDonor usually delays the start of an outvoted member while no peer is ahead of its log. A peer then writes, in
// place of a donor's no-op.
func (m *member) awaitsDonor() bool {
	s, peers := m.sim, m.sim.running()
	ahead := slices.ContainsFunc(peers, func(p *process) bool { return p.applied > m.durable.last() })
	if !m.outvoted || ahead || len(peers) == 0 || s.now >= s.healAt || s.chance(0.05) {
		return false
	}
	pick(s.rng, peers...).write(1)
	s.after(s.upTo(election), m.start)
	return true
}

// checkRepair runs at each start, before checkRecovery. A repair may discard the whole log. The member must then
// reject every leader older than the one that committed its snapshot: such a leader's log may conflict with it.
func (p *process) checkRepair() {
	s, now, outvoted := p.sim, recoveredLog(p.stepped.Recovered()), p.outvoted
	p.outvoted = false
	if err := p.stepped.PassScrub(); err != nil {
		s.fail("%s stays fenced: %v", p.name, err)
	}
	if !outvoted || now.base <= p.durable.last() {
		return
	}
	s.counts.repairs++
	i := slices.IndexFunc(s.commits, func(c position) bool { return c.index >= now.base })
	if i >= 0 && now.term < s.commits[i].term {
		s.fail("%s was repaired to entry %d in term %d, but term %d committed it",
			p.name, now.base, now.term, s.commits[i].term)
	}
}

// repairTransport is the runtime.RepairTransport of a process that is starting. A download takes no time, but its
// donor may lag behind by any amount.
type repairTransport struct{ *process }

func (repairTransport) Serve(uint64, map[string]func([]byte) ([]byte, error)) {}
func (repairTransport) PeersVerified() bool                                   { return false }

func (t repairTransport) Request(
	ctx context.Context, _, _ uint64, url, name string, body []byte,
) (io.ReadCloser, error) {
	s := t.sim
	to := s.members[slices.IndexFunc(s.members, func(m *member) bool { return peerURLs(m.name)[0] == url })]
	donor := to.proc
	if donor == nil || s.now < s.link(to, t.member).cutUntil {
		return nil, errors.New("unreachable")
	}
	if handler := donor.ports.Answers[name]; handler != nil {
		response, err := handler(body)
		return io.NopCloser(bytes.NewReader(response)), err
	}
	var response bytes.Buffer
	donor.do(func() error { return donor.ports.Streams[name](ctx, body, &response) })
	s.trace(t.name, "asked for the database of "+to.name)
	if s.chance(s.hazards.loss) {
		response.Truncate(int(s.rng.Float64() * float64(response.Len())))
	}
	if s.chance(s.hazards.crashInInstall) {
		t.disk.fuse = 1 + s.rng.IntN(20)
	}
	return io.NopCloser(&response), nil
}
