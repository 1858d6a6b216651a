package replicate

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// removal returns the guarded removal of id, as m would decide it now.
func (m *member) removal(id uint64) *guardedChange {
	data, err := proto.Marshal(confChange(90, raftpb.ConfChangeRemoveNode, id))
	if err != nil {
		m.t.Fatal(err)
	}
	return &guardedChange{
		Guard: Guard{Term: m.c.standing.Term, Index: m.index}, member: id,
		entry: &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: data},
	}
}

// tryGuarded reports whether raft appends g.
func (m *member) tryGuarded(g *guardedChange) bool {
	m.c.proposeGuarded(g)
	return m.c.out.guarded[len(m.c.out.guarded)-1].proposed
}

func TestGuardedChangeIsDroppedWhenItsBasisChanges(t *testing.T) {
	addLearner := func(c *cluster, m *member) { m.change(c, confChange(50, raftpb.ConfChangeAddLearnerNode, 10)) }
	transfer := func(c *cluster, from, to *member) {
		from.c.transfer(to.c.set.ID)
		from.turn(c)
		c.run()
	}
	for name, intervene := range map[string]func(c *cluster, leader, other *member){
		"another change is applied":   func(c *cluster, l, _ *member) { addLearner(c, l); c.run() },
		"another change is unapplied": func(c *cluster, l, _ *member) { addLearner(c, l) },
		"another change is stepped in the same turn": func(_ *cluster, l, _ *member) {
			l.c.propose([]*raftpb.Entry{l.removal(10).entry})
		},
		"a transfer is in progress": func(_ *cluster, l, o *member) { l.c.transfer(o.c.set.ID) },
		"another member leads":      transfer,
		"it leads a later term":     func(c *cluster, l, o *member) { transfer(c, l, o); transfer(c, o, l) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, nil)
			l := c.elect()
			others := c.others(l)
			change := l.removal(others[1].c.set.ID)
			intervene(c, l, others[0])
			if l.tryGuarded(change) {
				t.Error("the change was proposed")
			}
			l.turn(c)
			c.tick(3)
			if voters := others[0].c.conf.GetVoters(); len(voters) != 3 {
				t.Errorf("voters: %d", voters)
			}
		})
	}
}

func TestGuardedRemovalNeedsSilence(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect()
	silent := c.others(l)[0].c.set.ID
	c.tick(5)
	c.isolate(silent)
	change := l.removal(silent)
	change.SilentTicks = 4
	c.tick(3)
	if l.tryGuarded(change) {
		t.Fatal("proposed after 3 silent ticks")
	}
	c.tick(1)
	if !l.tryGuarded(change) {
		t.Fatal("dropped after 4 silent ticks")
	}
	if l.tryGuarded(change) {
		t.Error("proposed twice in one turn")
	}
	l.turn(c)
	c.run()
	if voters := l.c.conf.GetVoters(); slices.Contains(voters, silent) {
		t.Errorf("voters: %d", voters)
	}
}
