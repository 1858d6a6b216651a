package scrub

import (
	"slices"
	"testing"
	"time"
)

func TestSelfCheckDoesNotHideThatComparisonsAreMissing(t *testing.T) {
	c := newCluster(3, testInterval)
	c.restart(c.members[0], 0) // the leader begins no pass
	m := c.members[1]
	m.alter = changedValue // only a comparison finds this
	c.run(3 * testInterval)
	if len(m.passes) != 0 || !m.status.cleanPassAt.IsZero() || !m.status.cleanPassBegan.IsZero() {
		t.Errorf("without comparisons: passes %v, %+v", m.passes, m.status)
	}
	m.alter = readFault
	c.run(3 * testInterval)
	if !m.status.mismatch {
		t.Error("the self-check missed a fault")
	}
	m.alter, c.leader = nil, 3
	c.run(time.Minute)
	if !slices.Equal(m.passes, []string{"compared"}) {
		t.Errorf("with comparisons: passes %v", m.passes)
	}
}

func TestJoiningMemberWithoutDataChecksNothing(t *testing.T) {
	c := newCluster(1, testInterval)
	m := c.members[0]
	empty := &situation{now: c.now.Add(3 * testInterval)} // it has applied no membership yet
	m.tick(empty)
	if m.out.selfCheck != nil {
		t.Error("an empty store is checked, which would count as a clean pass")
	}
}
