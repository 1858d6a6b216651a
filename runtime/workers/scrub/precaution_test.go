package scrub

import (
	"fmt"
	"testing"
	"time"

	"sluice/runtime/workers/fence"
)

// clusterOf starts one member per letter, without periodic passes. It is unfenced (u), fenced as a precaution (p),
// repaired (r) or outvoted (o). A capital letter gives it a changed value. A dash is a member that is down.
func clusterOf(letters string, learners int) *cluster {
	c := newCluster(len(letters), 0)
	c.learners = learners
	for i, letter := range letters {
		m := c.members[i]
		m.down = letter == '-'
		m.fence = map[rune]fence.Reason{
			'p': fence.Damaged, 'P': fence.Damaged, 'o': fence.DataDiffers, 'O': fence.DataDiffers,
			'r': fence.Repaired, 'R': fence.Repaired,
		}[letter]
		if letter >= 'A' && letter <= 'Z' {
			m.alter = changedValue
		}
		c.restart(m, 0)
	}
	return c
}

func TestMajorityThatWasNeverOutvotedLiftsItsFences(t *testing.T) {
	for _, tc := range []struct {
		letters  string
		learners int
		fenced   []uint64
	}{
		{"p", 0, nil}, {"pp", 0, nil}, {"ppp", 0, nil}, {"ppu", 0, nil}, {"pp-", 0, nil}, {"ppU", 0, nil},
		{"pp", 1, nil}, {"p-", 1, nil}, {"pppp", 1, nil},
		{"ppP", 0, []uint64{3}}, {"ppO", 0, []uint64{3}}, {"pppP", 1, []uint64{4}},
		{"P-u", 0, []uint64{1}}, {"pP-", 0, []uint64{1, 2}}, {"p--", 0, []uint64{1}},
		{"PO-", 0, []uint64{1, 2}}, {"pOO", 0, []uint64{1, 2, 3}}, {"op", 1, []uint64{1, 2}}, {"O", 0, []uint64{1}},
		{"r", 0, nil}, {"rp-", 0, nil}, {"ru-", 0, nil}, {"ruu", 0, nil}, {"rpO", 0, []uint64{3}},
	} {
		t.Run(fmt.Sprint(tc.letters, tc.learners), func(t *testing.T) {
			c := clusterOf(tc.letters, tc.learners)
			c.run(time.Hour)
			c.expectFenced(t, tc.fenced...)
			if len(c.starts) > 150 {
				t.Errorf("%d rounds in an hour", len(c.starts))
			}
		})
	}
}

func TestRepairedCopyDoesNotHelpItsDamagedDonorOutvoteTheIntactMember(t *testing.T) {
	c := clusterOf("RUu", 0)
	for _, m := range c.members {
		c.restart(m, testInterval)
	}
	c.run(3 * testInterval)
	c.expectFenced(t, 1)
}

func TestSoleVoterWithAFaultStaysFenced(t *testing.T) {
	c := clusterOf("p", 0)
	c.members[0].alter = readFault
	c.run(time.Hour)
	c.expectFenced(t, 1)
}

func TestPassIsNotPacedWhileAllVotersAreFenced(t *testing.T) {
	c := clusterOf("pppu", 1)
	c.run(4 * time.Second) // the pause after one slice
	c.expectFenced(t)
}

func TestReturningVoterDecidesADisputeAtOnce(t *testing.T) {
	c := clusterOf("pU-", 0)
	c.run(time.Hour)
	c.expectFenced(t, 1)
	c.members[2].down = false
	c.run(time.Minute)
	c.expectFenced(t)
}

func TestLiftedMajorityFencesTheOtherMemberBeforeTheNextPeriodicPass(t *testing.T) {
	c := clusterOf("ppU", 0)
	for _, m := range c.members {
		c.restart(m, testInterval)
	}
	c.run(time.Minute)
	c.expectFenced(t, 3)
	rounds := len(c.starts)
	c.run(testInterval / 2)
	if len(c.starts) != rounds {
		t.Errorf("%d further rounds", len(c.starts)-rounds)
	}
}
