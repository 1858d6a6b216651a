package diagnoses

import (
	"testing"

	"sluice/tests/testkit/trials"
)

func TestOnlyATieBetweenTwoRealCausesIsNoDoubt(t *testing.T) {
	causes := []trials.Cause{{Name: "disk"}, {Name: "leader"}}
	for text, unsure := range map[string]bool{
		"Not sure: disk (53%) and leader (47%) cost about as much; the disk of m1 is the limit.":      false,
		"Not sure: disk (53%) and cpu (47%) cost about as much; the disk of the leader is the limit.": true,
		"Not sure: disk and leader cost about as much; the disk of m1 is the limit.":                  false,
		"Not sure: the leader, m2, sends no measurements; the disk of m1 is the limit.":               true,
	} {
		if got := withMembers(causes, diagnosis{unsure: true}, text); got.unsure != unsure {
			t.Errorf("%q: unsure is %v, want %v", text, got.unsure, unsure)
		}
	}
}
